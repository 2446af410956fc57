#pragma once
// The rules for writes with W = 1 or a sloppy quorum (rules 35 and 36 of docs/internals/replication.md). Such
// a write makes an ordinary update. This class decides whether the write may begin, and who acknowledges it.
//
// Invariants:
// - A write is acknowledged before its commit only by a replica that stays in the ring.
// - An update is sent to stand-ins as a hint only if all updates that it depends on are committed or hinted.

#include "region/core/commit/pending_answers.h"
#include "region/core/commit/weak_answers.h"
#include "region/core/quorum/term.h"

namespace atolldb::region {

inline constexpr const char* kFollowsUncommitted =
    "the sloppy write depends on an earlier write of the key that only one disk has; start the key's "
    "replicas, or write with W = 1";

// Returns whether this node may acknowledge writes of the partition before their commit.
bool may_keep_weak_writes(const NodeState& node, PartitionId partition, const Members& members);

class WeakWrites {
 public:
  WeakWrites(Term& term, PendingAnswers& pending, WeakAnswers& answers)
      : term_(term), pending_(pending), answers_(answers) {}

  bool are_allowed() const {
    return may_keep_weak_writes(term_.node, term_.partition.id, term_.quorum.members());
  }
  bool lacks_quorum_for(const Request& request) const {
    return !term_.active || !term_.quorum.reaches(write_quorum(request));
  }
  // Returns whether a weak write has to be logged under kLoneEpoch, which is below all real epochs. Under the
  // coordinator's epoch, the write would falsely prove that this epoch has begun to serve (rule 12).
  bool is_closed() const;

  // The following functions require that the request is a weak write (ReplyTo::weak).
  Acked acked_by(const Request& request) const;
  // Returns how many disks the client has asked for.
  uint32_t copies(const Request& request) const;
  // Returns why a write that needs no quorum cannot begin now, or nullptr.
  const char* why_busy(const Request& request, Acked acked);
  bool may_hint(const crdt::Delta& delta) const;
  // The next three functions take over the answer, or return false if it has to wait like an ordinary answer.
  bool answer_without_update(const Request& request, PendingAnswer& answer);
  // Requires: `answer.dot` is the newest update of the replication backlog.
  bool answer_update(PendingAnswer& answer);
  // Requires: an earlier attempt of the increment was counted under the dot `answer.own`.
  bool answer_retry(const Request& request, PendingAnswer& answer);

  // Sends hints to stand-ins for the sloppy writes that the replicas have not acknowledged in time.
  void hint_late_writes();

 private:
  WeakAnswers::Answer to_weak_answer(PendingAnswer&& answer) const;
  bool may_be_lost(const Dot& dot) const;
  bool hand_to_stand_ins(PendingAnswer& answer);

  Term& term_;
  PendingAnswers& pending_;
  WeakAnswers& answers_;
};

}  // namespace atolldb::region
