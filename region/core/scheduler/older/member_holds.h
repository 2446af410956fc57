#pragma once
// The locks (holds) that SMOVE commands have on set members at one coordinator (rule 24 of
// docs/internals/replication.md). KeyLocks owns the locks, and KeyWaits queues the requests that they block.
//
// A member has at most one holder. Other requests of this region that could remove a locked member wait.
// Moves of other members go on, and so do reads. A lock may end at any time: the member may then be copied to
// two sets, but it is never lost (tests/model/move_model.py).

#include <map>
#include <vector>

#include "crdt/base/time.h"
#include "region/core/state/patience.h"
#include "region/request/request_move.h"

namespace atolldb::region {

// Only the Redis port may send the steps of an SMOVE, because only that port has checked the right to write.
inline MoveStep step_of(const Request& request) {
  return MoveStepArg::belongs_to(request.op) && is_patient(request) ? move_step_of(request) : MoveStep::none;
}

class MemberHolds {
 public:
  bool holds_any_of(const Key& key) const { return !by_key_.empty() && by_key_.contains(key); }
  // Returns whether the request has to wait until a member of its key is unlocked.
  bool blocks(const Request& request) const { return holds_any_of(request.key) && meets_hold(request); }
  // Returns whether the request is a step of the SMOVE that has locked the request's member.
  bool is_holder(const Request& request) const;

  // Takes or renews the lock on the step's member. Requires: no other SMOVE has locked the member.
  void hold(const Request& step, Instant until);
  // Unlocks the step's member, if the lock belongs to the step's SMOVE.
  void release(const Request& step);
  // Ends the locks that expire by `due`, and appends their keys to `released`.
  void expire(Instant due, std::vector<Key>& released);

 private:
  struct Hold {
    Bytes holder;
    Instant until;
  };

  bool meets_hold(const Request& request) const;

  std::map<Key, std::map<Bytes, Hold>> by_key_;  // Each listed key has at least one locked member.
};

}  // namespace atolldb::region
