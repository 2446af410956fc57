#pragma once
// Judges whether the link to one peer of the region has a lasting delay (rule 20 of
// docs/internals/replication.md). The samples are the round trips of the clock probes. A long round trip
// counts only if neither this node's own work nor a queue of large values explains it. The peer's work is
// ruled out by the peer's own judgement, because SlowWatch requires that both ends of a link agree.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "crdt/base/time.h"

namespace atolldb::region {

class RoundTrips {
 public:
  // A round trip is long if it exceeds the region's distance by this much.
  static constexpr Duration kLong = Duration::millis(100);
  // The link is slow once all round trips have been long for this time, and at least this often.
  static constexpr Duration kLasting = Duration::seconds(8);
  static constexpr uint32_t kSamplesMin = 4;

  struct Answer {
    Instant asked;
    Duration idle;              // Host::idle_time()
    Duration distance;          // Peers::distance()
    bool has_backlog = false;   // Data has waited on the link lately, in either direction.
    bool is_receiving = false;  // One frame has been arriving for a while.
  };

  // A frame was sent to the peer, or received from it.
  void note_frame(Instant now, size_t bytes) {
    if (bytes < kLargeFrameBytes) return;
    large_at_ = now;
    const Duration transfer = Duration::micros(static_cast<int64_t>(bytes) * kSlowestMicrosPerByte);
    queued_until_ = std::min(std::max(queued_until_, now) + transfer, now + kQueuedMax);
  }

  void note_question(Instant now, Duration idle) {
    if (asked_ != Instant::never()) return;
    asked_ = now;
    idle_when_asked_ = idle;
  }

  void note_answer(Instant now, const Answer& answer) {
    if (answer.asked < asked_ || answer.asked > now) return;
    // If the answer is to a repeated question, the time between the questions may have been idle, too.
    const Duration waited = answer.idle - idle_when_asked_ - (answer.asked - asked_);
    const Duration limit = answer.distance + kLong;
    const bool is_queued = answer.has_backlog && (answer.is_receiving || queued_until_ > answer.asked);
    asked_ = Instant::never();
    latest_ = now - answer.asked;
    if (latest_ <= limit) {
      is_slow_ = false;
      if (large_at_ < answer.asked) queued_until_ = kLongAgo;
    }
    if (latest_ <= limit || waited <= limit || is_queued) {
      long_samples_ = 0;
      return;
    }
    if (long_samples_ == 0) long_since_ = now;
    long_samples_ = std::min(long_samples_ + 1, kSamplesMin);
    if (long_samples_ == kSamplesMin && now - long_since_ >= kLasting) is_slow_ = true;
  }

  // This stays true until a round trip is short.
  bool is_slow() const { return is_slow_; }
  Duration latest() const { return latest_; }

 private:
  // Large frames may be queued for as long as they would need at 2 Mbit/s.
  static constexpr size_t kLargeFrameBytes = 8U << 10;
  static constexpr int64_t kSlowestMicrosPerByte = 4;
  static constexpr Duration kQueuedMax = Duration::seconds(600);
  static constexpr Instant kLongAgo{INT64_MIN / 2};

  Instant asked_ = Instant::never();  // when the oldest unanswered question was sent
  Duration idle_when_asked_, latest_;
  Instant large_at_ = kLongAgo, queued_until_ = kLongAgo, long_since_ = kLongAgo;
  uint32_t long_samples_ = 0;
  bool is_slow_ = false;
};

}  // namespace atolldb::region
