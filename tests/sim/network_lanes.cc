// Sends the frames of slow and congested links within a region through the lanes that the daemon uses.

#include <algorithm>
#include <utility>

#include "crdt/base/ensure.h"
#include "region/core/cluster/link_lanes.h"
#include "tests/sim/network.h"

namespace atolldb::sim {

namespace {
// A congested link treats ordinary values as large, so that all kinds of messages overtake each other.
constexpr size_t kCongestedSmallBytes = 64, kCongestedSegmentBytes = 256;
constexpr uint64_t kCongestedPauseMaxUs = 3'000;
}  // namespace

struct Network::Lanes {
  explicit Lanes(size_t small_bytes_max) : queue(small_bytes_max) {}

  region::LinkLanes queue;
  region::SegmentReader reader;
  uint64_t sent_bytes = 0;
  Instant busy_until{0};  // The last segment will have been transmitted at this time.
  Instant wake_at = Instant::never();
};

size_t Network::unsent(uint32_t from, uint32_t to) const {
  const auto& lanes = link(from, to).lanes;
  return lanes ? lanes->queue.bytes_without_syncs() : 0;
}

Duration Network::waited_in_lanes(Instant now, uint32_t from, uint32_t to) const {
  const auto& lanes = link(from, to).lanes;
  return lanes ? lanes->queue.waited(now) : Duration{};
}

bool Network::try_lanes(Instant now, uint32_t from, uint32_t to, Bytes& frame) {
  Link& link = this->link(from, to);
  if (!link.lanes) {
    if (region_of_[from] != region_of_[to] || (link.rate == 0 && !options_.is_congested)) return false;
    link.lanes =
        std::make_shared<Lanes>(options_.is_congested ? kCongestedSmallBytes : region::kSmallReplyBytesMax);
  }
  if (!link.lanes->queue.add(now, frame)) return false;
  send_segments(now, from, to);
  return true;
}

// TCP loses no single segment, so the segments become frames again before any fault applies.
void Network::send_segments(Instant now, uint32_t from, uint32_t to) {
  Link& link = this->link(from, to);
  Lanes& lanes = *link.lanes;
  Instant next = lanes.busy_until - options_.ring_buffer;
  for (; next <= now; next = lanes.busy_until - options_.ring_buffer) {
    if (lanes.queue.bursts().is_in_flight()) {
      const auto busy_us = static_cast<uint64_t>(std::max<int64_t>((lanes.busy_until - now).ns, 0)) / 1'000;
      const uint64_t in_flight = std::min(lanes.sent_bytes, busy_us * link.rate / 1'000'000);
      lanes.queue.bursts().observe(now, {lanes.sent_bytes, lanes.sent_bytes - in_flight, {}});
    }
    const auto segment = lanes.queue.take(
        now, link.rate == 0 ? kCongestedSegmentBytes + lanes.queue.bytes() / 2 : region::kSegmentBytesMin);
    if (!segment) {
      next = lanes.queue.bursts().next_look();
      break;
    }
    const Bytes bytes = Bytes(segment->head).append(segment->body);
    auto arrival = lanes.reader.read(bytes, kAnySize);
    ensure(arrival.has_value(), "a segment can be read");
    lanes.sent_bytes += bytes.size();
    lanes.busy_until = transmit(now, link, bytes.size());
    carry(lanes.busy_until, from, to, std::move(arrival->frame));
    // A long queue is not held up further, so that the link keeps up with any load.
    const Duration pause = Duration::micros(options_.is_congested && prng_.chance(1, 4)
                                                ? static_cast<int64_t>(prng_.below(kCongestedPauseMaxUs))
                                                : 0);
    if (lanes.queue.waited(now) < pause * 4) lanes.busy_until = lanes.busy_until + pause;
  }
  if (lanes.queue.empty() && !lanes.queue.bursts().is_in_flight()) return;
  if (lanes.wake_at > now && lanes.wake_at <= next) return;
  lanes.wake_at = next;
  events_.push(next, EventKind::link, from, to, kLanesTimer);
}

}  // namespace atolldb::sim
