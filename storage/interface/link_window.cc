#include "storage/interface/link_window.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::storage {

namespace {
constexpr uint64_t kWindowBytesAdded = 1U << 10;
constexpr uint64_t kDrainLinkEveryMs = 8'000;
constexpr double kWindowGrowthMax = 8;
constexpr Duration kRoundTripKeptFor = Duration::seconds(30);
}  // namespace

uint64_t LinkWindow::room(uint64_t in_flight) const {
  if (is_measuring()) return in_flight == 0 ? kBytesMin : 0;
  return bytes_ - std::min(bytes_, in_flight);
}

Duration LinkWindow::round_trip() const { return std::min(shortest_, shortest_before_); }

void LinkWindow::note_round_trip(Instant now, Duration took) {
  if (!base_ || now >= shortest_until_) {
    shortest_before_ = base_ ? shortest_ : took;
    shortest_ = took;
    shortest_until_ = now + kRoundTripKeptFor;
  }
  shortest_ = std::min(shortest_, took);
}

// A smaller window accepts a longer queue, from 40 ms up to 200 ms. The windows on a shared link therefore
// become equal, and a window that has misjudged the empty link does not starve the others.
Duration LinkWindow::allowed_queue() const {
  const double halvings = std::log2(static_cast<double>(kBytesMax) / static_cast<double>(bytes_));
  return Duration::millis(40 + std::lround(12 * halvings));
}

void LinkWindow::note(Instant now, uint64_t agreed_ms, const Sample& sample) {
  const Duration took = std::max(sample.round_trip, Duration::micros(1));
  const uint32_t forward_ms = sample.arrived_ms - reading_ms(sample.sent);
  const bool is_new_period =
      std::exchange(period_, agreed_ms / kDrainLinkEveryMs) != agreed_ms / kDrainLinkEveryMs;
  const bool was_empty = !base_ || (draining_since_ && sample.sent >= *draining_since_);
  note_round_trip(now, took);
  const Duration base = std::min(base_.value_or(took), took);
  base_ = base;
  if (was_empty) {
    base_forward_ms_ = forward_ms;
    draining_since_.reset();
    return;
  }
  // One direction cannot queue more than both together. Any excess shows that a clock has drifted or
  // restarted.
  const Duration both_ways = took - base;
  const auto queue_ms =
      std::clamp<int64_t>(static_cast<int32_t>(forward_ms - base_forward_ms_), 0, both_ways.as_millis() + 1);
  base_forward_ms_ = forward_ms - static_cast<uint32_t>(queue_ms);
  const Duration queue = canary("opposite_queue_counts") ? both_ways : Duration::millis(queue_ms);
  // An event loop can delay a message twice: before it reads its clock, and afterwards.
  const Duration allowed = allowed_queue() + sample.stalls * 2;
  // Without a queue, the window at least doubles in each round trip, however long that is.
  const double scale = std::clamp((took - queue + allowed).as_seconds() / took.as_seconds(),
                                  queue * 4 < allowed ? 2.0 : 0.0, kWindowGrowthMax);
  const auto fitting =
      static_cast<uint64_t>(static_cast<double>(sample.in_flight) * scale) + kWindowBytesAdded;
  bytes_ = std::clamp(queue < allowed ? std::max(bytes_, fitting) : fitting, kBytesMin, kBytesMax);
  if (is_new_period && !draining_since_ && queue * 2 > allowed) draining_since_ = now;
}

}  // namespace atolldb::storage
