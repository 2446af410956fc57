#pragma once
// Keeps `notify-keyspace-events` equal on the nodes of one region (rule 60 of docs/internals/replication.md).
// The setting is a last-writer-wins register in each node's log. The engine owns and drives this object.
//
// Invariants:
// - A node offers its value to each process of its region until that process has named the same or a later
//   value. A node that was down, is new or has lost its disk therefore catches up.
// - A node names a value only after its log has made the value durable.
// - Until the setting is first changed, nothing is stored or sent.

#include <deque>
#include <map>
#include <utility>

#include "region/core/node.h"
#include "region/services/pubsub/port.h"

namespace atolldb::node {

class EventSetting {
 public:
  EventSetting(region::Node& node, pubsub::Port& port) : node_(node), port_(port) {}

  Status check(const region::Request& request) const;
  // Replies when all nodes of the region that are up have the value. Requires: check() has passed.
  void set(pubsub::Caller&& caller, const region::Request& request);

  // Errc::corrupt.
  Status handle_message(NodeNumber from, BytesView message);
  void flush() {
    if (value().first != 0 && now() >= next_flush_) flush_now();
  }

 private:
  using Value = std::pair<uint64_t, uint32_t>;  // the version, and the flags
  struct Known {
    uint64_t process = 0;
    Value has = {}, offered = {};
    Instant offer_again = {};
    bool awaits_answer = false;
  };
  struct Waiting {
    pubsub::Caller caller;
    Value value;
    Instant deadline;
  };

  Instant now() const { return node_.state().now.monotonic; }
  Value value() const { return {node_.disk().event_flags().version, node_.disk().event_flags().flags}; }
  Known& track(const pubsub::Port::Peer& peer);
  void store(const Value& next);
  void flush_now();
  Value offer_to_peers();

  region::Node& node_;
  pubsub::Port& port_;
  storage::LogPosition logged_end_;
  std::map<NodeNumber, Known> known_;
  std::deque<Waiting> waiting_;
  Instant next_flush_{INT64_MIN};
};

}  // namespace atolldb::node
