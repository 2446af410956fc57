#pragma once
// Decides when a coordinator may take its partition one stage further towards a new ring (rule 21 of
// docs/internals/replication.md). The coordinator takes that step by an election in which it succeeds itself.

#include <optional>

#include "region/core/quorum/replicator.h"

namespace atolldb::region {

class RingChange {
 public:
  RingChange(Term& term, const Replicator& replicator) : term_(term), replicator_(replicator) {}

  // Returns whether the partition is on the ring of the newest topology, and no earlier change can still
  // begin.
  bool has_arrived() const;
  // Starts streams to the future replicas.
  void teach();
  // Returns the stage of the next election, if that stage may begin.
  std::optional<uint32_t> next_stage() const;
  // Returns whether requests may wait in this stage for ever. Replicas refuse the stage if they know a later
  // change, and too few replicas may be running.
  bool is_superseded() const;
  // Asks the replicas for the votes that the next stage needs, because an idle partition gets no other votes.
  void tick();
  // The epoch has entered, and the next tick passes that news on.
  void note_entered() { votes_asked_ = Instant{INT64_MIN / 2}; }

 private:
  bool has_left_behind(const RingMembers& ring, uint64_t revision) const;
  bool counts_otherwise() const;
  bool have_learned() const;
  bool has_passed_entered_on() const;

  Term& term_;
  const Replicator& replicator_;
  uint64_t teaches_for_ = 0;  // The streams to future replicas are those of this revision.
  Instant votes_asked_{INT64_MIN / 2};
};

}  // namespace atolldb::region
