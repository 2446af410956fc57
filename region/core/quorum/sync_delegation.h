#pragma once
// Keeps a long anti-entropy sync away from the coordinator, whose requests would wait for the merge and for
// its commit (docs/internals/replication.md, rule 51). One follower pulls the sync, and the other followers
// pull from that follower. The coordinator serves from its own rows meanwhile, and hands the partition over
// when W followers have the sync. Owned by Coordinator.
//
// Safety does not depend on this class, because any replica may pull at any time. A delegation that makes no
// progress ends. The sync is then offered again, and the coordinator finally merges it itself.

#include <map>
#include <optional>
#include <vector>

#include "region/core/quorum/term.h"

namespace atolldb::region {

class SyncDelegation {
 public:
  explicit SyncDelegation(Term& term) : term_(term) {}

  bool is_running() const { return !goal_.empty(); }
  // Has the followers fetch the updates in `clock` from `source`. Returns false if the coordinator has to.
  bool begin(NodeNumber source, const crdt::DotSet& clock);
  // Returns whether clients are served, and a delegation has to wait for a follower or for a ring change.
  bool is_worth_waiting() const;
  // A node of another region offers a sync. It replaces a source of its region, which it has succeeded.
  void on_offer(NodeNumber source);
  void on_state(NodeNumber from, const SyncState& state);
  // The coordinator has merged a sync itself, so the next sync gets new attempts.
  void on_synced() { failures_ = 0; }
  void tick();
  // Returns whether a ring change must wait, because its election would find the sync on too few replicas.
  bool holds_ring() const;
  // Returns the follower that should take over, once W followers have the sync.
  std::optional<NodeNumber> heir() const;

 private:
  std::vector<NodeNumber> able_followers() const;
  bool keeps_serving() const;
  bool is_possible() const;
  AskSync question_for(NodeNumber follower, bool may_fetch) const;

  Term& term_;
  NodeNumber source_{};
  crdt::DotSet goal_;  // the updates that the source or a follower has, and that the coordinator lacks
  std::map<NodeNumber, SyncState> states_;  // the latest answers of the able followers
  Instant asked_, progressed_;
  uint32_t failures_ = 0;
};

}  // namespace atolldb::region
