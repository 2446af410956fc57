#pragma once
// Decides whether a fast path is worth trying, if a failed try wastes work. Each failure in a row doubles the
// number of tries that are left out, so a workload that never fits the fast path rarely pays for it.

#include <algorithm>
#include <cstdint>

namespace atolldb {

class FastPathBackoff {
 public:
  // Counts an opportunity, and returns whether to try the fast path.
  bool take_turn() {
    if (skips_left_ == 0) return true;
    --skips_left_;
    return false;
  }
  void note_outcome(bool has_succeeded) {
    skips_left_ = has_succeeded ? 0 : next_skips_;
    next_skips_ = has_succeeded ? 0 : std::min(2 * next_skips_ + 1, kSkipsMax);
  }

 private:
  static constexpr uint32_t kSkipsMax = 31;
  uint32_t skips_left_ = 0, next_skips_ = 0;
};

}  // namespace atolldb
