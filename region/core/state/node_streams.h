#pragma once
// The coordinators' end of the numbered streams between nodes (docs/internals/replication.md, rule 72). It
// numbers the new updates of all partitions for each peer, and counts the logs that have each update. In
// steady operation, a coordinator therefore hears of an update only once more, when W logs have it. Work owns
// this object.
//
// Invariants:
// - A process uses each number only once for each peer, so a number stands for one partition, epoch and dot.
// - An update is *counted* here until it is *complete* or *released*. It is complete when this node has
//   synced it and all its recipients have applied it. Its coordinator gets every vote on a released update.
// - A number that is not counted may be forgotten. Ack and Progress then say the same with version vectors.

#include <cstdint>
#include <span>
#include <vector>

#include "crdt/base/small_vector.h"
#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"
#include "region/core/state/number_window.h"
#include "region/core/state/outgoing.h"

namespace atolldb::region {

class Peers;

// Returns whether the set has the dot, and all earlier dots of the same actor.
inline bool has_all_through(const crdt::DotSet& dots, const Dot& dot) {
  const crdt::DotSet::Entry* entry = dots.find(dot.actor);
  return (entry != nullptr ? entry->base : 0) >= dot.counter;
}

// Says who gets a partition's updates, and how many logs commit one. The votes of all these nodes count.
struct StreamRoute {
  Epoch epoch;
  SmallVector<NodeNumber, 4> recipients;
  PartitionId partition{};
  uint8_t logs_needed = 0;
};

// Tells a coordinator something about one of its updates.
struct StreamVote {
  enum class Kind : uint8_t {
    quorum,   // W logs have the update.
    durable,  // This node has synced the update.
    logged,   // The write is pending at `node`, as in Ack::judged.
    applied,  // `node` has the update, and all earlier updates of the same actor.
  };
  uint64_t position = 0;  // This orders the updates of the node.
  Epoch epoch;
  Dot dot;
  PartitionId partition{};
  NodeNumber node{};
  Kind kind = Kind::quorum;
};

class NodeStreams {
 public:
  // One recipient's copy of an update.
  struct Copy {
    uint64_t number = 0;
    NodeNumber node{};
    bool is_logged = false, is_applied = false;
  };

  // Returns false if the peers have left too many numbers unanswered.
  bool make_room(Instant now, const Peers& peers);
  // Numbers an update that ends at `log_end`. Requires: make_room(). If the route's recipients have changed
  // within its epoch, the caller has called release() and take_complete().
  std::span<const Copy> add(Instant now, const StreamRoute& route, const Dot& dot,
                            storage::LogPosition log_end);
  uint64_t added() const { return updates_.end(); }

  // These two count new votes. Each result is valid until the next call of either function.
  std::span<const StreamVote> count_durable(storage::LogPosition durable, const Peers& peers);
  std::span<const StreamVote> count(NodeNumber from, const StreamAck& ack, const Peers& peers);

  // Returns whether take_complete() or release() has anything to tell, now or later.
  bool has_votes(const StreamRoute& route);
  // Returns the updates that have become complete since the last call.
  crdt::DotSet take_complete(const StreamRoute& route);
  // Stops counting the route's present updates, and returns their votes so far.
  std::vector<StreamVote> release(const StreamRoute& route);
  // Returns the partitions with a counted update from before `sent_before`. Each update is named only once.
  std::vector<PartitionId> take_overdue(Instant sent_before);

  // Queues the numbers that `committed` covers for the next report. Returns how many peers hear of `dot`.
  size_t report(const StreamRoute& route, const crdt::DotSet& committed, const Dot& dot);
  // Sends the reports that can share a frame with new updates, or with `all`, every report.
  void send_reports(Outgoing& out, bool all);
  void tick_second(Instant now);

 private:
  struct Update {
    StreamVote vote(StreamVote::Kind kind, NodeNumber node = {}) const {
      return {position, epoch, dot, partition, node, kind};
    }
    bool is_complete() const;

    SmallVector<Copy, 2> copies;
    storage::LogPosition log_end;
    PartitionId partition{};
    uint8_t logs_needed = 0;  // This becomes 0 when the quorum is reached.
    bool is_counted = true, is_durable = false, is_reported = false;
    uint64_t position = 0;
    uint64_t next = 0;  // the partition's next update of the same epoch
    Epoch epoch;
    Dot dot;
    Instant sent;
  };
  // The list of one partition's updates of its latest epoch. Each position is 0 if there is no such update.
  struct Lane {
    Epoch epoch;
    uint64_t first_unreported = 0, first_counted = 0, last = 0;
    crdt::DotSet complete;
  };
  struct Stream {
    NumberWindow<uint64_t> positions;  // the position in `updates_` of each number
    uint64_t last_applied = 0;         // This is the highest number that the peer has applied.
    std::vector<uint64_t> committed;   // The next report names these numbers.
    NodeNumber peer{};
    bool has_appended = false;  // The frame that is being built has a numbered update.
  };

  Stream& stream_to(NodeNumber peer);
  Lane* find_lane(PartitionId partition, const Epoch& epoch);
  void count_vote(Update& update, StreamVote::Kind kind, NodeNumber node, const Peers& peers);
  void trim(Instant now);
  void forget_first();

  NumberWindow<Update> updates_;
  uint64_t first_unsynced_ = 1, first_timely_ = 1;
  std::vector<Lane> lanes_;  // by partition
  std::vector<Stream> streams_;
  std::vector<StreamVote> votes_;
};

}  // namespace atolldb::region
