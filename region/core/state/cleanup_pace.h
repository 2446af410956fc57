#pragma once
// Sizes the steps of a background task by the work that writes have left for it (rule 104 of
// docs/internals/replication/caches.md). Timers cannot set this pace, because a busy event loop runs few
// timers and many writes. Callers pass `demand`, a count of that work which only grows.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

namespace atolldb::region {

class CleanupPace {
 public:
  static constexpr size_t kStepMax = 4'096, kDebtMax = 16 * kStepMax;

  // Returns the work that may be done now. It is half as much again as the demand, so a backlog shrinks.
  size_t allowance(uint64_t demand) {
    const uint64_t more = demand - std::exchange(seen_, demand);
    debt_ = std::min<uint64_t>(debt_ + more + (more + 1) / 2, kDebtMax);
    return std::min(debt_, kStepMax);
  }
  void spend(size_t work) { debt_ -= std::min(debt_, work); }
  // The task has nothing that it could do now. It saves no allowance, which would later become a burst.
  void rest(uint64_t demand) {
    seen_ = demand;
    debt_ = 0;
  }
  bool is_behind() const { return debt_ > kDebtMax / 4; }

 private:
  uint64_t seen_ = 0;
  size_t debt_ = 0;
};

}  // namespace atolldb::region
