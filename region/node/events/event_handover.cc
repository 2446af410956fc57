#include "region/node/events/event_handover.h"

#include "region/request/versioned.h"
#include "region/services/peer_port.h"

namespace atolldb::node {

Result<EventHandover> EventHandover::decode(BytesView message) {
  return region::decode_versioned<EventHandover>(services::message_type::event_handover, message,
                                                 "handover of keyspace notifications");
}

Bytes EventHandover::encode() const {
  return region::encode_versioned(services::message_type::event_handover, *this);
}

}  // namespace atolldb::node
