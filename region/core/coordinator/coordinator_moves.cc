// A coordinator takes the steps of a move between two sets: rule 24.

#include <utility>

#include "crdt/base/canary.h"
#include "region/core/coordinator/coordinator.h"
#include "region/core/operations/member_versions.h"
#include "region/core/operations/reads.h"

namespace atolldb::region {

void Coordinator::perform_move_step(const Request& step, const ReplyTo& to, Instant deadline) {
  const size_t returned = work_.effects.given_back();
  if (reads_key(step.op))
    look_at_member(step, to, deadline);
  else if (step.op == Op::srem)
    remove_moved_member(step, to, deadline);
  else
    write(step, to, deadline);
  // A write that has found no room comes again, and keeps its hold until then.
  const MoveStep kind = step_of(step);
  if ((kind != MoveStep::finish && kind != MoveStep::release) || work_.effects.given_back() != returned)
    return;
  key_waits_.release_member(step);
  key_waits_.run_released([this](const auto&... request) { execute(request...); });
}

void Coordinator::look_at_member(const Request& step, const ReplyTo& to, Instant deadline) {
  Response response = execute_read(node_, partition_, step);
  if (node_.held.damaged.contains(partition_.id)) return replies_.send(to, std::move(response));
  if (response.outcome == Outcome::done) {
    mark_if_stale(step, response);
    if (response.found) response.value = version_of_member(partition_.data(), step);
    const MoveStep kind = step_of(step);
    if (kind == MoveStep::hold || (kind == MoveStep::hold_if_present && response.found) ||
        (kind == MoveStep::renew && key_waits_.holds_member(step))) {
      key_waits_.hold_member(step);
      response.number = 1;
    }
  }
  answer_read(step, to, deadline, std::move(response));
}

// A later addition may be that of a move in the other direction, which removes this move's copy. The member
// therefore stays. While the hold lasts, only another region can add or remove the member, and the move
// counts as having come first.
void Coordinator::remove_moved_member(const Request& step, const ReplyTo& to, Instant deadline) {
  if (partition_.data().dated()) partition_.tell_time();
  const Bytes version = version_of_member(partition_.data(), step);
  if (node_.held.damaged.contains(partition_.id))
    return replies_.reject(to, Errc::unavailable, kBeingRepaired);
  const bool is_unchanged =
      has_no_new_addition(version, version_seen_by(step)) || canary(Canary::move_removes_later_addition);
  if (!version.empty() && is_unchanged) return write(step, to, deadline);
  Response response;
  response.number = key_waits_.holds_member(step) ? 1 : 0;
  answer_read(step, to, deadline, std::move(response));
}

}  // namespace atolldb::region
