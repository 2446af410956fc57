#pragma once
// The requests with which the Redis port moves a member between two sets (docs/internals/replication.md,
// rule 24). They are `sismember`, `sadd` and `srem` requests for one member, with a MoveStep in `amount` and
// the move's name in `value`. A coordinator of version 0.4 ignores both fields.
//
// The *version* of a member names the additions that keep it in its set. Every addition changes the version.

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

inline constexpr size_t kMoveNameBytes = 16;

inline bool takes_hold(MoveStep step) { return step == MoveStep::hold || step == MoveStep::hold_if_present; }

inline MoveStep move_step_of(const Request& request) {
  if (request.amount <= 0 || request.args.size() != 1) return MoveStep::none;
  constexpr auto kFinish = static_cast<int64_t>(MoveStep::finish);
  const bool is_step = request.op == Op::sismember
                           ? request.amount < kFinish
                           : request.amount == kFinish && (request.op == Op::sadd || request.op == Op::srem);
  return is_step ? static_cast<MoveStep>(request.amount) : MoveStep::none;
}

inline BytesView name_of_move(const Request& step) { return BytesView(step.value).substr(0, kMoveNameBytes); }
inline BytesView version_seen_by(const Request& removal) {
  return BytesView(removal.value).substr(name_of_move(removal).size());
}

}  // namespace atolldb::region
