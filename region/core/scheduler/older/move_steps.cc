#include "region/core/scheduler/older/move_steps.h"

#include <utility>

#include "crdt/base/canary.h"
#include "region/core/operations/member_versions.h"
#include "region/core/operations/reads.h"

namespace atolldb::region {

void MoveSteps::perform(const Request& step, const ReplyTo& to, Instant deadline) const {
  const size_t returned = term.work.effects.given_back();
  if (reads_key(step.op))
    look_at_member(step, to, deadline);
  else if (step.op == Op::srem)
    remove_member(step, to, deadline);
  else
    writes.write(step, to, deadline);
  // A write that has found no room is retried by the router, so the member stays locked for the retry.
  const MoveStep kind = step_of(step);
  if ((kind != MoveStep::finish && kind != MoveStep::release) || term.work.effects.given_back() != returned)
    return;
  scheduler.waits().release_member(step);
  scheduler.run_released();
}

void MoveSteps::look_at_member(const Request& step, const ReplyTo& to, Instant deadline) const {
  Response response = execute_read(term.node, term.partition, step);
  if (term.is_damaged()) return term.replies.send(to, std::move(response));
  if (response.outcome == Outcome::done) {
    reads.mark_if_behind(step, response);
    if (response.found) response.value = version_of_member(term.partition.data(), step);
    const MoveStep kind = step_of(step);
    if (kind == MoveStep::hold || (kind == MoveStep::hold_if_present && response.found) ||
        (kind == MoveStep::renew && scheduler.waits().holds_member(step))) {
      scheduler.waits().hold_member(step);
      response.number = 1;
    }
  }
  reads.answer(step, to, deadline, std::move(response));
}

// Removes the member from the source set, unless it was added again after this SMOVE read it. That addition
// may belong to an opposite SMOVE, which removes this SMOVE's copy, so the member would be lost. While the
// lock lasts, only another region can add or remove the member, and this SMOVE counts as having come first.
void MoveSteps::remove_member(const Request& step, const ReplyTo& to, Instant deadline) const {
  if (term.partition.data().dated()) term.partition.tell_time();
  const Bytes version = version_of_member(term.partition.data(), step);
  if (term.is_damaged()) return term.replies.reject(to, Errc::unavailable, kBeingRepaired);
  const bool is_unchanged =
      has_no_new_addition(version, version_seen_by(step)) || canary("move_removes_later_addition");
  if (!version.empty() && is_unchanged) return writes.write(step, to, deadline);
  Response response;
  response.number = scheduler.waits().holds_member(step) ? 1 : 0;
  reads.answer(step, to, deadline, std::move(response));
}

}  // namespace atolldb::region
