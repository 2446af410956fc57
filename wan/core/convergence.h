#pragma once
// Measures how long updates need to reach another region: from their commit in this region until that
// region's acknowledgement arrives. Both moments are read from this process's monotonic clock, so clock skew
// between the regions does not matter. A stream times one update at a time.

#include <algorithm>
#include <array>
#include <cstdint>
#include <optional>
#include <span>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::wan {

// A histogram of the replication times that the streams to one region have measured.
struct ConvergenceTimes {
  // The upper bounds of the buckets. A last bucket takes all longer times.
  static constexpr std::array<int64_t, 16> kBoundsMs{25,     50,      100,       150,       200,    300,
                                                     500,    1'000,   2'500,     5'000,     10'000, 30'000,
                                                     60'000, 300'000, 1'800'000, 10'800'000};

  void add(Duration time) {
    const auto fits = [time](int64_t bound_ms) { return time <= Duration::millis(bound_ms); };
    ++counts[static_cast<size_t>(std::ranges::find_if(kBoundsMs, fits) - kBoundsMs.begin())];
    sum_seconds += time.as_seconds();
  }

  std::array<uint64_t, kBoundsMs.size() + 1> counts{};
  double sum_seconds = 0;
};

// Tracks the one update whose replication time a stream is currently measuring.
class ConvergenceSample {
 public:
  // Starts to time the newest update of node `self` in `committed`, unless an earlier update is still being
  // timed or the other region is known to have that newest update.
  void begin(Instant now, NodeNumber self, const crdt::DotSet& committed, const crdt::DotSet& confirmed,
             const crdt::DotSet& acked) {
    if (dot_) return;
    const std::span<const crdt::DotSet::Entry> entries(committed.entries());
    const auto own = std::find_if(entries.rbegin(), entries.rend(), [self](const crdt::DotSet::Entry& entry) {
      return entry.actor.node == self;
    });
    if (own == entries.rend()) return;
    const Dot newest{own->actor, own->last()};
    if (acked.contains(newest) || confirmed.contains(newest)) return;
    dot_ = newest;
    began_ = now;
  }

  // Returns the elapsed time once the other region has acknowledged the update.
  std::optional<Duration> end(Instant now, const crdt::DotSet& acked) {
    if (!dot_ || !acked.contains(*dot_)) return std::nullopt;
    dot_.reset();
    return now - began_;
  }

 private:
  std::optional<Dot> dot_;
  Instant began_;
};

}  // namespace atolldb::wan
