#pragma once
// Decides how many bytes may be in flight on a link to another region, so that a slow link stays busy but
// queues only about one round trip (rule 97 of docs/internals/replication.md).
//
// As in LEDBAT, only the delay on the way to the receiver counts as a queue. The confirmations wait behind
// the traffic of the opposite direction, which a smaller window would not help. The offset between the two
// clocks cancels, because each delay is compared with the shortest delay.
//
// A standing queue hides that shortest delay. All congested windows therefore close at the same multiples of
// the agreed time, and measure the empty link together, as BBR does.

#include <cstdint>
#include <optional>

#include "crdt/base/time.h"

namespace atolldb::storage {

class LinkWindow {
 public:
  static constexpr uint64_t kBytesAtFirst = 32U << 10, kBytesMin = 4U << 10, kBytesMax = 32U << 20;

  // Returns a reading of the monotonic clock for Sample::arrived_ms. The reading wraps around.
  static uint32_t reading_ms(Instant at) { return static_cast<uint32_t>((at - Instant{}).as_millis()); }

  // Describes a message whose arrival the other side has confirmed.
  struct Sample {
    Instant sent;
    Duration round_trip;      // This excludes the time for which the other side delayed its confirmation.
    uint64_t in_flight = 0;   // These bytes were unconfirmed once the message had left, including its own.
    uint32_t arrived_ms = 0;  // by the receiver's clock
    Duration stalls = {};     // The event loops at both ends have recently been this late together.
  };

  // Returns how many further bytes may leave. The last message may exceed that amount.
  uint64_t room(uint64_t in_flight) const;
  // Returns whether the window waits for a message that crosses the empty link.
  bool is_measuring() const { return draining_since_ || !base_; }
  uint64_t bytes() const { return bytes_; }
  // Returns the shortest recent round trip, or zero if it is unknown.
  Duration round_trip() const;

  void note(Instant now, uint64_t agreed_ms, const Sample& sample);

 private:
  void note_round_trip(Instant now, Duration took);
  Duration allowed_queue() const;

  uint64_t bytes_ = kBytesAtFirst, period_ = 0;
  std::optional<Duration> base_;  // The round trip of the empty link is at least this long.
  uint32_t base_forward_ms_ = 0;  // This is the empty link's delay plus the offset between the clocks.
  std::optional<Instant> draining_since_;
  Duration shortest_, shortest_before_;
  Instant shortest_until_;
};

}  // namespace atolldb::storage
