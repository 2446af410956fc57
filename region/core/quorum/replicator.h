#pragma once
// Streams a partition's updates from the replication backlog to the other replicas (rule 6 of
// docs/internals/replication.md). A new update takes the same path as one that a replica has missed.
//
// Invariants:
// - Only an active coordinator sends updates.
// - A future replica receives only committed updates. It could otherwise keep an increment that all voting
//   replicas have lost, and that its client has therefore repeated.

#include <vector>

#include "region/core/quorum/term.h"

namespace atolldb::region {

// Hints that the messages of a plain SET carry beside the update, so that replicas have less to do.
struct SetHints {
  Append::Over over = Append::Over::unsaid;
  crdt::Digest replaced = {};
  // The node that has forwarded the SET still has the value, which is the last `value_bytes` of the delta.
  const ReplyTo* forward = nullptr;
  size_t value_bytes = 0;
};

class Replicator {
 public:
  explicit Replicator(Term& term) : term_(term) {}

  // Sends the newest update of the backlog, which is `entry`, to all replicas that are up.
  void send_newest(const Entry& entry, const SetHints& hints);
  // Sends the follower as much of what it lacks as its window allows.
  void pump(Follower& follower) { pump(follower, nullptr); }
  // Restarts a stalled stream, and asks for a sync if the backlog no longer has what the follower lacks.
  void tick(Follower& follower);
  // Returns whether the replica lacks only what can be sent in a moment.
  bool nearly_has_all(NodeNumber node) const;

 private:
  // The newest update. It is encoded once for all followers that lack nothing else.
  struct Newest {
    const Entry& entry;
    const SetHints& hints;
    Bytes append = {};
  };

  void pump(Follower& follower, Newest* newest);
  void send(NodeNumber to, Newest& newest);
  void ask_for_sync(Follower& follower);

  Term& term_;
  std::vector<uint64_t> sequences_;  // pump() reuses the capacity of this vector.
};

}  // namespace atolldb::region
