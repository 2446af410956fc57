#pragma once
// Carries out the steps with which SMOVE moves a member between two sets (request_move.h, and rule 24 of
// docs/internals/replication.md).

#include "region/core/scheduler/key_scheduler.h"

namespace atolldb::region {

struct MoveSteps {
  // Requires: step_of(step) is not MoveStep::none, and the step need not wait in its key's queue any more.
  void perform(const Request& step, const ReplyTo& to, Instant deadline) const;
  void look_at_member(const Request& step, const ReplyTo& to, Instant deadline) const;
  void remove_member(const Request& step, const ReplyTo& to, Instant deadline) const;

  Term& term;
  KeyScheduler& scheduler;
  ReadPath& reads;
  WritePath& writes;
};

}  // namespace atolldb::region
