#pragma once
// The message with which a deposed coordinator tells its successor what is left to publish (rule 60 of
// docs/internals/replication.md). It is sent once, and to one node.

#include <vector>

#include "region/node/events/due_keys.h"

namespace atolldb::node {

struct QueuedEvents {
  bool has_update() const { return dot.counter != 0; }

  Dot dot;  // The events wait for the commit of this update. An expiry may have none.
  crdt::Hlc stamp;
  Key key;
  pubsub::KeyEvents events;
  void fields(auto& io) { io(dot, stamp, key, events.bits); }
};

struct EventHandover {
  // Errc::corrupt.
  static Result<EventHandover> decode(BytesView message);
  Bytes encode() const;

  PartitionId partition{};
  Epoch epoch;
  // The events of all updates up to `inherited`, and of those in `committed`, are in `queue` or may have been
  // published.
  crdt::Hlc inherited;
  crdt::DotSet committed;
  DueKeys::Position due;
  std::vector<QueuedEvents> queue;
  void fields(auto& io) {
    io(partition, epoch, inherited, committed, due.from_ms, due.reported, due.claimed, queue);
  }
};

}  // namespace atolldb::node
