#pragma once
// The requests with which the Redis port moves a member between two sets (docs/internals/replication.md,
// rule 24). They are `sismember`, `sadd` and `srem` requests for one member, with a MoveStep and
// the move's name in `value`. A coordinator of version 0.4 ignores both fields.
//
// The *version* of a member names the additions that keep it in its set. Every addition changes the version.

#include "region/request/arguments.h"
#include "region/request/request.h"

namespace atolldb::region {

// On the wire: never renumber.
enum class MoveStep : uint8_t {
  none = 0,
  // The steps of `sismember`. Response::value is the member's version, and Response::number is 1 if the move
  // holds the member afterwards.
  look = 1,
  hold = 2,
  hold_if_present = 3,
  renew = 4,  // has no effect if the hold has ended
  release = 5,
  // The step of `sadd` and `srem`, which ends the hold. For `srem`, a version follows the name. The member is
  // not removed if it has been added again since that version. Response::number is 1 if the move has removed
  // the member, or has held it until now.
  finish = 6,
};

using MoveStepArg = arg::Choice<MoveStep::finish, Op::sismember, Op::sadd, Op::srem>;
inline constexpr size_t kMoveNameBytes = 16;

inline bool takes_hold(MoveStep step) { return step == MoveStep::hold || step == MoveStep::hold_if_present; }

inline MoveStep move_step_of(const Request& request) {
  const MoveStep step = MoveStepArg::of(request).value_or(MoveStep::none);
  if (step == MoveStep::none || request.args.size() != 1) return MoveStep::none;
  return (step == MoveStep::finish) != (request.op == Op::sismember) ? step : MoveStep::none;
}

inline BytesView name_of_move(const Request& step) { return BytesView(step.value).substr(0, kMoveNameBytes); }
inline BytesView version_seen_by(const Request& removal) {
  return BytesView(removal.value).substr(name_of_move(removal).size());
}

}  // namespace atolldb::region
