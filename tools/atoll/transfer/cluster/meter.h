#pragma once
// Shows the progress of one phase of a command on standard error, and keeps the phase to --rate. A phase that
// ends quickly shows nothing.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <utility>

#include "tools/atoll/base/clock.h"
#include "tools/atoll/base/progress.h"

namespace atolldb::tools::backup {

class Meter {
 public:
  enum class Shown : uint8_t { no, yes };

  // `rate` is in strings, members and fields per second. 0 means no limit.
  explicit Meter(std::string activity, uint64_t rate = 0, Shown shown = Shown::yes)
      : activity_(std::move(activity)),
        rate_(rate),
        next_update_(shown == Shown::yes ? monotonic_now() + kSilentFor : Instant::never()) {}

  void count_key() { ++keys_; }
  // Takes back keys that will be counted again.
  void uncount_keys(uint64_t keys) { keys_ -= keys; }
  // Reports that `done` of `all` parts of the phase are done.
  void advance(uint64_t done, uint64_t all) {
    const Instant now = monotonic_now();
    if (now < next_update_) return;
    next_update_ = now + kUpdateEvery;
    shown_ = true;
    progress_.update(done, all, text());
  }
  // Reports the progress of a phase that goes through the keys in the order of their hashes.
  void advance_to(uint64_t hash) { advance(hash >> 32, uint64_t{1} << 32); }
  void finish() {
    if (shown_) progress_.show(1, 1, text());
  }

  // The rate does not apply while the condition holds.
  void lift_rate_while(std::function<bool()> condition) { is_lifted_ = std::move(condition); }
  // Sleeps until the rate allows further items. A pause earns little credit, so no burst follows it.
  void admit(uint64_t items) {
    if (rate_ == 0 || (is_lifted_ && is_lifted_())) return;
    const Instant now = monotonic_now();
    if (free_at_ > now) sleep_for(free_at_ - now);
    free_at_ = std::max(free_at_, now - kCreditMax) +
               Duration::nanos(static_cast<int64_t>(items * 1'000'000'000 / rate_));
  }

 private:
  static constexpr Duration kSilentFor = Duration::millis(500), kUpdateEvery = Duration::millis(100),
                            kCreditMax = Duration::millis(20);

  std::string text() const { return activity_ + ": " + std::to_string(keys_) + " keys"; }

  const std::string activity_;
  const uint64_t rate_;
  std::function<bool()> is_lifted_;
  Progress progress_{stderr};
  Instant free_at_ = monotonic_now(), next_update_;
  uint64_t keys_ = 0;
  bool shown_ = false;
};

}  // namespace atolldb::tools::backup
