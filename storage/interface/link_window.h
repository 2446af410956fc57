#pragma once
// Decides how many bytes may be in flight on a link to another region, so that a slow link stays busy but
// queues only about one round trip (rule 97 of docs/internals/replication.md). As in FAST TCP, the window is
// scaled by the ratio of the desired to the measured round trip.
//
// A standing queue hides the link's own round trip. All congested windows therefore close at the same
// multiples of the agreed time, and measure the empty link together, as BBR does.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "crdt/base/time.h"

namespace atolldb::storage {

class LinkWindow {
 public:
  static constexpr uint64_t kBytesAtFirst = 32U << 10, kBytesMin = 4U << 10, kBytesMax = 32U << 20;

  // Describes a message whose arrival the other side has confirmed.
  struct Sample {
    Instant sent;
    Duration round_trip;     // This excludes the time for which the other side delayed its confirmation.
    uint64_t in_flight = 0;  // These bytes were unconfirmed once the message had left, including its own.
    Duration stalls = {};    // Busy event loops at both ends may have added this much to the round trip.
  };

  // Returns how many further bytes may leave. The last message may exceed that amount.
  uint64_t room(uint64_t in_flight) const {
    if (is_measuring()) return in_flight == 0 ? kBytesMin : 0;
    return bytes_ - std::min(bytes_, in_flight);
  }
  // Returns whether the window waits for a message that crosses the empty link.
  bool is_measuring() const { return draining_since_ || !base_; }
  uint64_t bytes() const { return bytes_; }
  // Returns the round trip of the empty link, or zero if it is unknown.
  Duration base_round_trip() const { return base_.value_or(Duration{}); }

  void note(Instant now, uint64_t agreed_ms, const Sample& sample) {
    const Duration took = std::max(sample.round_trip, Duration::micros(1));
    const bool is_new_period = std::exchange(period_, agreed_ms / kDrainEveryMs) != agreed_ms / kDrainEveryMs;
    if (!base_ || (draining_since_ && sample.sent >= *draining_since_)) {
      base_ = std::min(took, kBaseMax);
      draining_since_.reset();
      return;
    }
    base_ = std::min(*base_, took);
    const Duration queue = std::max(*base_, kQueueMin), target = *base_ + queue + sample.stalls;
    const double scale = std::min(target.as_seconds() / took.as_seconds(), kGrowthMax);
    const auto fitting = static_cast<uint64_t>(static_cast<double>(sample.in_flight) * scale) + kBytesAdded;
    bytes_ = std::clamp(took < target ? std::max(bytes_, fitting) : fitting, kBytesMin, kBytesMax);
    if (is_new_period && !draining_since_ && took * 2 + queue > target * 2) draining_since_ = now;
  }

 private:
  // Every window grows by the same amount, so that the windows on a shared link become equal.
  static constexpr uint64_t kBytesAdded = 2U << 10;
  static constexpr uint64_t kDrainEveryMs = 8'000;
  static constexpr double kGrowthMax = 8;
  static constexpr Duration kQueueMin = Duration::millis(100);  // A shorter delay may be mere jitter.
  static constexpr Duration kBaseMax = Duration::seconds(2);

  uint64_t bytes_ = kBytesAtFirst, period_ = 0;
  std::optional<Duration> base_;
  std::optional<Instant> draining_since_;
};

}  // namespace atolldb::storage
