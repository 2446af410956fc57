#pragma once
// The other replicas of a partition as its coordinator knows them: what they have promised, acknowledged and
// confirmed under its epoch, and whether that is enough (docs/internals/replication.md, rules 4 to 8). Only
// replicas that have a vote count, and the coordinator's own log is one of them. While the region's ring
// changes, two rings count, each by its own N, R and W (rule 21).

#include <array>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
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
  uint8_t rings = 0;   // a bit for each of Members::rings() that has it; none: it is to come, and learns
  uint8_t counts = 0;  // of these, those where it counts
  // The number of the file that it went by when it voted last under this epoch.
  std::optional<uint64_t> voted;
  storage::DeltaStream stream;
  // Its promise has come, and does not count yet: it names updates that are still to be fetched.
  std::optional<Promise> open_promise;
  bool promise_counts = false;
  uint64_t lost_epoch = 0;    // see Promise
  uint64_t stands_round = 0;  // the latest round in which it confirmed that the epoch stands
  // Conditional writes that it has with this epoch's verdict, and has not carried out yet.
  crdt::DotSet judged;
  Instant pending_sent{INT64_MIN / 2};  // when conditional writes were last sent to it again
  Duration pending_pause;               // before the next time
  bool progress_whole = true;           // the next Progress tells it everything
  uint64_t progress_number = 0;
  Instant asked{INT64_MIN / 2};           // when Prepare last went out
  Instant exchange_asked{INT64_MIN / 2};  // when it was last told to fetch the partition
};

class Quorum {
 public:
  // `members`: who counts under the coordinator's epoch.
  Quorum(const NodeState& node, Members members);

  const Members& members() const { return members_; }
  // Replicas that are to come get everything from now on, and have no vote.
  void set_learners(const RingMembers& ring);

  std::vector<Follower>& followers() { return followers_; }
  const std::vector<Follower>& followers() const { return followers_; }
  Follower* find(NodeNumber node);
  const Follower* find(NodeNumber node) const { return const_cast<Quorum*>(this)->find(node); }

  // The node's own log is synced with this update, or with the promise and all that it holds.
  void note_durable(const Dot& dot) { own_.insert(dot); }
  void note_durable(const crdt::DotSet& dots) { own_.join(dots); }
  void note_own_promise(const crdt::DotSet& clock) {
    own_.join(clock);
    own_promise_ = true;
  }
  const crdt::DotSet& own_durable() const { return own_; }
  // The update was judged again: the log's earlier record of it does not count.
  void forget_durable(const Dot& dot) { own_.erase(dot); }

  // -- promises
  bool own_promise() const { return own_promise_; }
  // Whether so many have promised the epoch that every earlier coordinator lacks W acknowledgements.
  bool has_promises() const;
  bool has_all_promises() const;
  // Whether the promises include a replica of every read. With R < W, has_promises() does not imply that.
  bool has_promises_of_readers() const;
  // Whether enough replicas with a vote are up for has_promises().
  bool may_get_promises() const;

  // -- acknowledgements
  bool has_copies(const Dot& dot, uint32_t copies) const;
  bool holds(const Dot& dot) const;            // W logs have it
  bool holds(const crdt::DotSet& dots) const;  // W logs have all of them
  crdt::DotSet held_by_all() const;
  // Returns those of `dots` that W logs have. A conditional write counts at another replica only with its
  // outcome.
  crdt::DotSet held_among(crdt::DotSet dots) const;
  // W logs have something: this node's, where `own`, and those of other replicas for which `has` holds.
  template <typename Has>
  bool is_in_logs(bool own, const Has& has) const {
    return is_enough(
        own, [&](const Follower& f) { return has(f.node); }, &RingMembers::w);
  }

  // -- confirmations. `r`: how many replicas answer for a read at the least, this one included.
  bool needs_confirming(uint32_t r) const;
  // Whether so many have confirmed in this round or a later one that the epoch stands.
  bool is_confirmed(uint64_t round, uint32_t r) const;
  // Whether this node and one other replica are enough.
  bool is_confirmed_by(NodeNumber other, uint32_t r) const;
  // Whom to ask: as many as it takes, those first that answered last; or everybody.
  std::vector<NodeNumber> confirmers(uint32_t r, bool everybody) const;

  // -- who is there
  // Whether W replicas are up, this one included, and `replicas` of them.
  bool reaches(uint32_t replicas = 0) const;
  // So many replicas are not heard of that they could do without this one: another one may have taken over.
  bool may_be_passed_over() const;

  // -- changes of the ring
  // So many replicas of this ring may not have voted under this epoch, going by that file or a later one.
  uint32_t left_without(const RingMembers& ring, uint64_t revision) const;
  // Whether W replicas of this ring have all of these in their logs.
  bool is_in(const RingMembers& ring, const crdt::DotSet& dots) const;
  // Whether so many replicas of this ring have logged that the epoch has entered that every takeover there
  // hears of it before giving verdicts. Requires: this node has logged it.
  bool has_entered_in(const RingMembers& ring) const;

 private:
  using Counts = std::array<uint32_t, 2>;  // by ring
  // Only replicas with a vote.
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
  crdt::DotSet own_;  // what this node's log holds durably, counted under this epoch
  bool own_promise_ = false;
};

}  // namespace atolldb::region
