#pragma once
// Hands out room for new writes in portions, one for each step of a merge that lags behind the writes. A
// write then waits for one step instead of the whole merge (docs/internals/storage.md, "Checkpoints"). The
// caller chooses the unit of the amounts.

#include <algorithm>
#include <cstdint>
#include <utility>

namespace atolldb::storage {

class WriteThrottle {
 public:
  explicit WriteThrottle(uint64_t portion) : portion_(std::max<uint64_t>(portion, 1)) {}

  bool holds_back(uint64_t written) const { return written >= limit_; }

  // `steps` counts the merge steps since the lag began, and is 0 without a lag.
  void follow(uint64_t steps, uint64_t written) {
    const uint64_t before = std::exchange(steps_, steps);
    if (steps == 0)
      limit_ = UINT64_MAX;
    else if (before == 0 || steps < before)
      limit_ = written + kPortionsAtFirst * portion_;
    else if (steps > before)
      limit_ = std::max(limit_, written) + (steps - before) * portion_;
  }

 private:
  static constexpr uint64_t kPortionsAtFirst = 4;

  const uint64_t portion_;
  uint64_t steps_ = 0, limit_ = UINT64_MAX;
};

}  // namespace atolldb::storage
