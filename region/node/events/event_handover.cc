#include "region/node/events/event_handover.h"

#include "region/request/versioned.h"
#include "region/services/peer_port.h"

namespace atolldb::node {

Result<EventHandover> EventHandover::decode(BytesView message) {
  return region::decode_versioned<EventHandover>(services::kEventHandoverType, message,
                                                 "handover of keyspace notifications");
}

Bytes EventHandover::encode() const { return region::encode_versioned(services::kEventHandoverType, *this); }

}  // namespace atolldb::node
