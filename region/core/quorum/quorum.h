#pragma once
// Tracks what the replicas of a partition have promised, acknowledged and confirmed under the coordinator's
// epoch, and decides whether that is a quorum (docs/internals/replication.md, rules 4 to 8). Only voting
// members count, and the coordinator's own node is one of them. While the region's ring changes, two rings
// count, each by its own N, R and W (rule 21).

#include <array>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/small_vector.h"
#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"
#include "region/core/formats/message.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "storage/interface/delta_stream.h"

namespace atolldb::region {

// Another replica, and the stream of updates to it.
struct Follower {
  NodeNumber node{};
  uint8_t rings = 0;   // one bit for each of Members::rings() that has the node; 0 for a future replica
  uint8_t counts = 0;  // the bits of the rings in which the node's votes count
  // The revision of the topology that the node used when it last voted under this epoch.
  std::optional<uint64_t> voted;
  storage::DeltaStream stream;
  bool promise_counts = false;
  // The number of the epoch in which the node last recovered from an empty or outdated disk, or 0.
  uint64_t lost_epoch = 0;
  uint64_t stands_round = 0;  // the latest round in which the node has confirmed the epoch
  // The conditional writes that the node has logged with this epoch's decision, but has not applied yet.
  crdt::DotSet judged;
  Instant pending_sent{INT64_MIN / 2};  // when conditional writes were last resent to the node
  Duration pending_pause;               // the pause before they are resent again
  bool progress_whole = true;           // The next Progress must be complete, not only the changes.
  uint64_t progress_number = 0;
  Instant asked{INT64_MIN / 2};           // when the node was last sent a Prepare
  Instant exchange_asked{INT64_MIN / 2};  // when the node was last asked to sync the partition
  // A promise that does not count yet, because the candidate still has to fetch updates that it names.
  std::optional<Promise> open_promise;
  // A follower has a *gap* while it lacks updates that only a sync can bring (rule 116). Its stream is then
  // withheld, unless the follower is needed.
  enum class Gap : uint8_t { none, withheld, streamed } gap = Gap::none;
  bool has_skipped = false;  // The stream has to return to older updates when the gap is closed.
  crdt::DotSet gap_dots;     // The backlog lacked these updates when the gap was found.
};

using Confirmers = SmallVector<NodeNumber, 4>;

class Quorum {
 public:
  // `members` are the replicas that count under the coordinator's epoch.
  Quorum(const NodeState& node, Members members);

  const Members& members() const { return members_; }
  // Adds the future replicas of `ring` as followers, which receive updates and have no vote.
  void set_learners(const RingMembers& ring);

  std::vector<Follower>& followers() { return followers_; }
  const std::vector<Follower>& followers() const { return followers_; }
  Follower* find(NodeNumber node);
  const Follower* find(NodeNumber node) const { return const_cast<Quorum*>(this)->find(node); }

  // The next three functions record that this node has synced updates, or its promise and all that it names.
  void note_durable(const Dot& dot) { own_.insert(dot); }
  void note_durable(const crdt::DotSet& dots) { own_.join(dots); }
  void note_own_promise(const crdt::DotSet& clock) {
    own_.join(clock);
    own_promise_ = true;
  }
  const crdt::DotSet& own_durable() const { return own_; }
  // Stops counting this node's log record of a conditional write, because this epoch decides the write again.
  void forget_durable(const Dot& dot) { own_.erase(dot); }

  // -- Promises
  bool own_promise() const { return own_promise_; }
  // Returns whether so many replicas have promised that no earlier coordinator can get W acknowledgements.
  bool has_promises() const;
  bool has_all_promises() const;
  // Returns whether every read quorum has a replica that has promised. With R < W, has_promises() is weaker.
  bool has_promises_of_readers() const;
  // Returns whether enough voting replicas are up for has_promises().
  bool may_get_promises() const;

  // -- Acknowledgements
  // Returns how many logs commit an update, or 0 if two rings count or this node has no vote.
  uint32_t logs_needed() const;
  bool has_copies(const Dot& dot, uint32_t copies) const;
  bool holds(const Dot& dot) const;            // W logs have the update.
  bool holds(const crdt::DotSet& dots) const;  // W logs each have all these updates.
  // Counts the replicas whose logs have all these updates. During a ring change, the lower count applies.
  uint32_t count_holders(const crdt::DotSet& dots) const;
  crdt::DotSet held_by_all() const;
  // Returns the subset of `dots` that W logs have. A conditional write counts at another replica only once
  // that replica has applied the decision on it.
  crdt::DotSet held_among(crdt::DotSet dots) const;
  // Returns whether W replicas qualify: this node if `own` is set, and each other node for which has(node).
  template <typename Has>
  bool is_in_logs(bool own, const Has& has) const {
    return is_enough(
        own, [&](const Follower& f) { return has(f.node); }, &RingMembers::w);
  }

  // -- Confirmations of the epoch for reads. `r` is the least size of the read quorum, including this node.
  bool needs_confirming(uint32_t r) const;
  // Returns whether enough replicas have confirmed the epoch in this round or a later one.
  bool is_confirmed(uint64_t round, uint32_t r) const;
  // Returns whether this node and `other` are enough to confirm a read.
  bool is_confirmed_by(NodeNumber other, uint32_t r) const;
  // Returns the replicas to ask for a confirmation: all, or just enough, preferring those that answered last.
  Confirmers confirmers(uint32_t r, bool everybody) const;

  // -- Reachability
  // Returns whether at least W replicas, and at least `replicas`, are up. This replica is included.
  bool reaches(uint32_t replicas = 0) const;
  // Returns whether so many replicas are unreachable that they may be working under another coordinator.
  bool may_be_passed_over() const;

  // -- Ring changes
  // Counts the ring's replicas that are not known to have voted for this epoch under `revision` or later.
  uint32_t left_without(const RingMembers& ring, uint64_t revision) const;
  // Returns whether W replicas of this ring have all these updates in their logs.
  bool is_in(const RingMembers& ring, const crdt::DotSet& dots) const;
  // Returns whether enough replicas of the ring have logged that this epoch serves, so that every election in
  // the ring learns of that before it decides conditional writes. Requires: this node has logged it, too.
  bool has_entered_in(const RingMembers& ring) const;

 private:
  using Counts = std::array<uint32_t, 2>;  // one count for each ring
  // Counts the voting replicas for which `has` is true, and this node if `own` is set.
  template <typename Has>
  Counts count(bool own, const Has& has) const {
    Counts out{};
    const auto add = [&](uint8_t rings) {
      out[0] += rings & 1u;
      out[1] += rings >> 1 & 1u;
    };
    if (own) add(own_counts_);
    for (const Follower& follower : followers_)
      if (follower.counts != 0 && has(follower) && node_.peers.votes(follower.node)) add(follower.counts);
    return out;
  }
  bool are_enough(const Counts& counts, uint32_t RingMembers::*needed, uint32_t least = 0) const;
  template <typename Has>
  bool is_enough(bool own, const Has& has, uint32_t RingMembers::*needed, uint32_t least = 0) const {
    return are_enough(count(own, has), needed, least);
  }

  static uint32_t promises_needed(const RingMembers& ring);

  const NodeState& node_;
  const Members members_;
  uint8_t own_counts_ = 0;
  std::vector<Follower> followers_;
  crdt::DotSet own_;  // the updates in this node's synced log that count under this epoch
  bool own_promise_ = false;
};

}  // namespace atolldb::region
