#pragma once
// Streams a partition's updates from the replication backlog to the other replicas (rule 6 of
// docs/internals/replication.md). Followers that keep up get new updates through the node streams instead.
//
// Invariants:
// - Only an active coordinator sends updates.
// - A future replica (a learner) receives only committed updates. Otherwise it could keep an increment that
//   all voting replicas have lost and that the client has retried, so the increment would count twice.

#include <vector>

#include "region/core/quorum/stream_lane.h"
#include "region/core/quorum/term.h"

namespace atolldb::region {

// Extra information that the Append of a plain SET carries, so that replicas can merge it with less work.
struct SetHints {
  Append::Over over = Append::Over::unsaid;
  crdt::RowDigest replaced = {};
  // The node that forwarded the SET still has the value, so its Append omits the delta's last `value_bytes`.
  const ReplyTo* forward = nullptr;
  size_t value_bytes = 0;
};

class Replicator {
 public:
  explicit Replicator(Term& term)
      : term_(term), lane_(term), began_with_fences_(!term.partition.data().fences().empty()) {}

  StreamLane& lane() { return lane_; }
  const StreamLane& lane() const { return lane_; }

  // Sends the newest update of the backlog, which is `entry` with `dot`, to all replicas that are up. Returns
  // whether the node streams count the update's votes, including that of this node's log.
  bool send_newest(const Dot& dot, const Entry& entry, const SetHints& hints, bool may_stream);
  // Returns whether the update is huge, and may not be sent until the log has written it.
  bool awaits_own_log(const Dot& dot) const;
  // Sends the follower as much of what it lacks as its window allows. Requires: the lane is closed.
  void pump(Follower& follower) { pump(follower, nullptr); }
  // Restarts a stalled stream, and asks for a sync if the backlog no longer has what the follower lacks.
  void tick(Follower& follower);
  // Returns whether the replica lacks so few updates that the stream can deliver them almost at once.
  bool nearly_has_all(NodeNumber node) const;

 private:
  // The newest update. It is encoded once for all followers in the lane.
  struct Newest {
    StreamedUpdate update;
    const SetHints& hints;
    Bytes encoded = {};
  };

  void pump(Follower& follower, Newest* newest);
  const Dot* pass_turn(const Follower& follower);
  void limit_catch_up(Follower& follower, const Peer& peer) const;
  void send(NodeNumber to, uint64_t number, Newest& newest);
  bool needs_rows(const Follower& follower) const;
  void ask_for_sync(Follower& follower);
  crdt::DotSet recount_arrivals();

  Term& term_;
  StreamLane lane_;
  const bool began_with_fences_;
  bool may_have_arrivals_ = true;    // If false, no update of another region is uncommitted, except in bulk.
  std::vector<uint64_t> sequences_;  // pump() reuses the capacity of this vector.
};

}  // namespace atolldb::region
