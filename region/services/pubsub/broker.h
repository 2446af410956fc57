#pragma once
// One node's part in pub/sub (rule 45 of docs/internals/replication.md). The broker sends each message that
// this node's clients publish directly to the nodes that have subscribers, in all regions, and collects the
// messages for this node's own subscribers. It serves the operations whose site is `broker`. The engine owns
// and drives it. It does no I/O, and nothing of it is stored.
//
// Invariants:
// - Requests are carried out in their order, and a message crosses one link. A subscriber therefore gets the
//   messages of one node at most once, and in their order.
// - A peer that is up is spared a message only if a current copy of its subscriptions has no match.
// - Op::announce is answered when all peers of the region that are up have this node's subscriptions.
// - After a pause of its own, the broker trusts no copy, and holds requests until the region's nodes have
//   answered.
// - Until pub/sub is used in the cluster, the broker sends nothing.

#include <cstdint>
#include <deque>
#include <map>
#include <utility>
#include <vector>

#include "region/services/pubsub/link.h"

namespace atolldb::pubsub {

class Broker {
 public:
  // Since the process began.
  struct Counted {
    uint64_t published = 0;   // by this node's clients
    uint64_t dropped = 0;     // messages for other nodes whose window was full, and events for a full queue
    uint64_t missed = 0;      // messages of other nodes that were lost on their way here
    uint64_t notified = 0;    // keyspace notifications that had a subscriber
    uint64_t event_gaps = 0;  // elections and syncs, at which notifications may be lost
    Instant last_loss{INT64_MIN / 2};
  };

  // Both references outlive the broker.
  Broker(Port& port, const Subscriptions& own) : port_(port), own_(own), directory_(own.limits()) {}

  void handle_request(Instant now, Caller&& caller, region::Request&& request);
  // Errc::corrupt.
  Status handle_message(Instant now, NodeNumber from, BytesView message);
  // To be called at least every 100 ms. A much longer interval is a pause of the node.
  void handle_tick(Instant now) {
    if (is_in_use_ && now >= next_look_) look(now);
  }
  // Sends and answers what the events since the last call have made due.
  void flush(Instant now) {
    if (is_due_ || flushed_version_ != own_.log().version()) flush_now(now);
  }

  // The messages for this node's subscribers, in order.
  std::vector<Message> take_messages() {
    message_bytes_ = 0;
    return std::exchange(messages_, {});
  }
  size_t message_bytes() const { return message_bytes_; }
  // Counts the subscribers that a message would have now. Errc::unavailable: pub/sub cannot be used.
  Result<int64_t> audience(Kind kind, BytesView channel) const;
  const Subscriptions& subscriptions() const { return own_; }
  const Counted& counted() const { return counted_; }

  // Returns whether a subscription in this region may match keyspace notifications (rule 60). From the first
  // call on, the broker keeps its copies of the other nodes' subscriptions current.
  bool track_event_subscribers();
  // Publishes a keyspace notification to this region only.
  void notify(Instant now, Message&& message);
  void count_event_gap() { ++counted_.event_gaps; }
  void count_dropped(Instant now) {
    ++counted_.dropped;
    counted_.last_loss = now;
  }

  // The handlers of region/request/operations.def.
  void publish(const Caller& caller, region::Request&& request);
  void announce(const Caller& caller, const region::Request& request);
  void list_names(const Caller& caller, const region::Request& request);
  void count_subscribers(const Caller& caller, const region::Request& request);

 private:
  struct Waiting {
    Caller caller;
    region::Request request;
    Instant deadline;
  };
  struct Announcement {
    Caller caller;
    uint64_t version = 0;
    Instant deadline;
  };

  void look(Instant now);
  Link& observe(const Port::Peer& peer);
  void flush_now(Instant now);
  void note_pause(Duration pause);
  bool is_waking() const;
  bool must_wait() const;
  void serve_waiting();
  void serve(const Caller& caller, region::Request&& request);
  int64_t route(Message&& message);
  void confirm_announcements();
  void reject(const Caller& caller, const Error& error);
  bool is_up(NodeNumber node) const;
  int64_t own_audience(Kind kind, BytesView channel) const;
  int64_t reachable(const Directory::Holders& holders) const;
  void keep_for_subscribers(Message&& message);

  Port& port_;
  const Subscriptions& own_;
  Directory directory_;
  std::map<NodeNumber, Link> links_;
  uint64_t process_ = 0;  // to which the links belong
  Instant now_, next_look_{INT64_MIN};
  Instant waking_until_{INT64_MIN};
  bool is_in_use_ = false, is_due_ = false;
  bool wants_copies_ = false;  // This node's clients have used pub/sub.
  uint64_t flushed_version_ = ChangeLog::kUnchanged;
  bool has_event_subscribers_ = false;
  uint64_t tracked_version_ =
      0;  // The flag above is for this version of the node's subscriptions. 0 means a copy may have changed.
  std::deque<Waiting> waiting_;  // while the node starts or wakes
  size_t waiting_bytes_ = 0;
  std::deque<Announcement> announcements_;  // by version
  std::vector<Message> messages_;
  size_t message_bytes_ = 0;
  std::vector<Directory::Holder> matches_;  // kept for its capacity
  Counted counted_;
};

}  // namespace atolldb::pubsub
