#pragma once
// The steps by which a node that was removed from the topology parts from its clients, so that each command
// of a connected client is carried out or its connection is closed:
//
//   1. The node reports that it is not ready, and serves on for the notice period.
//   2. It finishes the pipelines that have begun, and closes the connections.
//   3. The engine drains, which tells the other nodes that they may forget this one.
//
// Undoing the removal ends this at any step. The event loop owns it and carries the steps out.

#include <algorithm>
#include <cstdint>
#include <utility>

#include "crdt/base/time.h"

namespace atolldb::region {

class Farewell {
 public:
  // HTTP requests that were on their way when their connections began to close arrive within this time.
  static constexpr Duration kClosing = Duration::millis(300);

  enum class Step : uint8_t { none, give_notice, close_connections, drain, resume };

  explicit Farewell(Duration notice) : notice_(notice) {}

  // Returns the step that is due, each one once. `unneeded` is the engine's Output::unneeded. `is_finishing`
  // tells whether commands that have begun still need the engine; it is called only in step 2.
  template <typename IsFinishing>
  Step next(Instant now, bool unneeded, IsFinishing&& is_finishing) {
    if (!unneeded) {
      due_ = Instant::never();
      return std::exchange(done_, Step::none) == Step::none ? Step::none : Step::resume;
    }
    if (done_ == Step::none) return enter(Step::give_notice, now + notice_);
    if (now < due_) return Step::none;
    if (done_ == Step::give_notice) return enter(Step::close_connections, now + kClosing);
    if (!is_finishing()) return enter(Step::drain, Instant::never());
    due_ = now + kClosing;
    return Step::none;
  }
  void extend_notice(Instant until) {
    if (done_ == Step::give_notice) due_ = std::max(due_, until);
  }
  Instant next_deadline() const { return due_; }

 private:
  Step enter(Step step, Instant due) {
    due_ = due;
    return done_ = step;
  }

  const Duration notice_;
  Step done_ = Step::none;  // the last step that was taken
  Instant due_ = Instant::never();
};

}  // namespace atolldb::region
