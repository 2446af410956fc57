#include "region/node/events/event_handover.h"

#include "crdt/encoding/fields.h"

namespace atolldb::node {

namespace {
constexpr uint8_t kEventHandoverType = 104;
}  // namespace

bool EventHandover::is_one(BytesView message) {
  crdt::Reader reader(message);
  reader.array();
  return reader.uint(UINT8_MAX) == kEventHandoverType && reader.ok();
}

Result<EventHandover> EventHandover::decode(BytesView message) {
  crdt::Reader reader(message);
  const size_t elements = reader.array();
  reader.uint(UINT8_MAX);
  EventHandover handover;
  if (!crdt::decode_typed(reader, elements, handover))
    return reader.error("handover of keyspace notifications");
  return handover;
}

Bytes EventHandover::encode() const {
  Bytes message;
  crdt::encode_typed(kEventHandoverType, *this, message);
  return message;
}

}  // namespace atolldb::node
