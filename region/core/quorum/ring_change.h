#pragma once
// Decides when a coordinator may take its partition one stage further towards a new ring (rule 21 of
// docs/internals/replication.md). The coordinator takes that step by an election in which it succeeds itself.

#include <optional>

#include "region/core/quorum/replicator.h"

namespace atolldb::region {

class RingChange {
 public:
  RingChange(Term& term, const Replicator& replicator) : term_(term), replicator_(replicator) {}

  // Returns whether the partition has moved to the ring of the newest topology, and no election can still
  // begin an earlier ring change.
  bool has_arrived() const;
  // Starts streams to the future replicas.
  void teach();
  // Returns the stage of the next election, if that stage may begin.
  std::optional<uint32_t> next_stage() const;
  // Returns whether this stage of the ring change may never serve requests. Either the replicas refuse the
  // stage because they know a later change, or too few replicas are up after some were declared dead.
  bool is_superseded() const;
  // Asks the replicas for the votes that the next stage needs, because an idle partition gets no other votes.
  void tick();
  // Makes the next tick tell the replicas at once that this epoch has begun to serve (rule 12).
  void note_entered() { votes_asked_ = Instant{INT64_MIN / 2}; }

 private:
  bool has_left_behind(const RingMembers& ring, uint64_t revision) const;
  bool counts_otherwise() const;
  bool have_learned() const;
  bool has_passed_entered_on() const;

  Term& term_;
  const Replicator& replicator_;
  uint64_t teaches_for_ = 0;  // the topology revision for which the streams to future replicas were set up
  Instant votes_asked_{INT64_MIN / 2};
};

}  // namespace atolldb::region
