#pragma once
// The members of sets that moves hold at one coordinator (docs/internals/replication.md, rule 24). KeyWaits
// owns them, and queues the requests that they block.
//
// A member has at most one holder. While it has one, other requests of this region that could take the member
// wait. Moves of other members go on, and so do reads. A hold may end at any time: the member may then be
// copied to two sets, but it is never lost (tests/model/move_model.py).

#include <map>
#include <vector>

#include "crdt/base/time.h"
#include "region/core/state/patience.h"
#include "region/request/request_move.h"

namespace atolldb::region {

// Only the Redis port may send the steps of a move, because only it has checked the right to write the key.
inline MoveStep step_of(const Request& request) {
  return request.amount != 0 && is_patient(request) ? move_step_of(request) : MoveStep::none;
}

class MemberHolds {
 public:
  bool holds_any_of(const Key& key) const { return !by_key_.empty() && by_key_.contains(key); }
  // Returns whether the request has to wait until a hold has ended.
  bool blocks(const Request& request) const { return holds_any_of(request.key) && meets_hold(request); }
  // Returns whether the request is a step of the move that holds its member.
  bool is_holder(const Request& request) const;

  // Begins or prolongs the hold of the step's move. Requires: no other move holds the member.
  void hold(const Request& step, Instant until);
  // Has no effect unless the step's move holds the member.
  void release(const Request& step);
  // Ends the holds that expire by `due`, and appends their keys to `released`.
  void expire(Instant due, std::vector<Key>& released);

 private:
  struct Hold {
    Bytes holder;
    Instant until;
  };

  bool meets_hold(const Request& request) const;

  std::map<Key, std::map<Bytes, Hold>> by_key_;  // Each key has at least one held member.
};

}  // namespace atolldb::region
