#include "region/core/repair/move_pace.h"

#include <algorithm>
#include <utility>

namespace atolldb::region {
namespace {
constexpr Duration kPaceInterval = Duration::millis(100);
// After a huge value, a receiver pauses no longer than this, because its sender drops an idle scan.
constexpr Duration kReceiverPauseMax = Duration::seconds(1);
constexpr uint64_t kPaceNanosPerSecond = 1'000'000'000;
}  // namespace

void MovePace::observe(const Sample& sample, uint64_t limit) {
  limit_ = std::max<uint64_t>(limit, 1);
  if (!interval_) interval_ = sample;
  interval_->has_room = interval_->has_room && sample.has_room;
  const Duration length = sample.now - interval_->now;
  if (length < kPaceInterval) return;
  has_spare_capacity_ = limit_ == topology::kNoMoveLimit && interval_->has_room &&
                        (sample.idle - interval_->idle) * 3 >= length;
  interval_ = Sample{sample.now, sample.idle};
  uint64_t bytes = 0;
  for (Budget& budget : budgets_) bytes = std::max(bytes, std::exchange(budget.bytes, 0));
  const uint64_t used_rate = bytes * kPaceNanosPerSecond / static_cast<uint64_t>(length.ns);
  // An unused rate proves nothing about the node's capacity, so it decays.
  if (!has_spare_capacity_)
    rate_ /= 2;
  else if (used_rate >= rate_ / 2)
    rate_ += rate_ / 4;
  else
    rate_ -= rate_ / 32;
  rate_ = std::max(rate_, topology::kMoveBytesPerSecond);
}

void MovePace::spend(Step step, uint64_t bytes, Instant now) {
  const bool is_limited = limit_ != topology::kNoMoveLimit;
  if (is_limited && step != Step::send) return;
  const uint64_t rate = is_limited ? limit_ : rate_;
  Budget& budget = budgets_[static_cast<size_t>(step)];
  budget.bytes += bytes;
  budget.next = std::max(budget.next, Instant{now.ns - kBurst.ns}) +
                Duration{static_cast<int64_t>(bytes * kPaceNanosPerSecond / rate)};
  if (step != Step::send) budget.next = std::min(budget.next, now + kReceiverPauseMax);
}

}  // namespace atolldb::region
