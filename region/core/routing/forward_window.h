#pragma once
// The requests of one partition that are in flight to its coordinator at another node: the sender's half of
// go-back-N; RefusedForwards is the receiver's. All of them are at one node. No request takes another way
// while any is unanswered. When the receiver returns one, it also returns all that were sent after it, and
// nothing new leaves until these are back: a later request would overtake them.

#include <algorithm>
#include <optional>
#include <utility>

#include "crdt/base/small_vector.h"
#include "region/core/routing/job.h"

namespace atolldb::region {

class ForwardWindow {
 public:
  static constexpr Duration kAwaitedMax = Duration::seconds(1);

  // Whether a request may go to `to` now. If not, the window remembers that one waits.
  bool try_send(NodeNumber to, Instant now) { return (!returned_ && to_ == to) || try_turn(now); }
  // Whether a request may be carried out elsewhere, for nothing is in flight. If not, likewise.
  bool try_turn(Instant now);
  void note_sent(NodeNumber to, uint64_t token);
  // A request waits for all answers, though it could have been sent.
  void note_awaited(Instant now) { awaited_since_ = now; }
  void end_wait() { awaited_since_.reset(); }
  // Requests have waited for the answers for too long. An answer takes up to three round trips of `distance`.
  bool is_stuck(Instant now, Duration distance = {}) const {
    return awaited_since_ && *awaited_since_ + kAwaitedMax + distance * 3 <= now;
  }

  // The receiver has returned a request. True: it is the first since all was in order.
  bool note_returned(uint64_t token);
  // All requests in flight count as returned.
  void give_up();
  // The highest token that was returned.
  uint64_t refused() const { return refused_; }

  // An answer has come, or is not waited for any more. Returns whether waiting requests may go on.
  bool note_answered(uint64_t token);

 private:
  void remove(uint64_t token);

  NodeNumber to_{};
  // The tokens ascend. The first `answered_` places are unused, and the vector is empty if all would be.
  SmallVector<uint64_t, 4> in_flight_;
  size_t answered_ = 0;
  bool returned_ = false;        // one of them
  uint64_t first_returned_ = 0;  // all that were sent after this one come back, too
  size_t to_come_back_ = 0;      // how many of these are unanswered
  uint64_t refused_ = 0;
  std::optional<Instant> awaited_since_;
};

}  // namespace atolldb::region
