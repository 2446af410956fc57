#pragma once
// Remembers the recent past of a node: the long iterations of its event loop, the times at which the loop was
// blocked, and the syncs of its log. Recording costs nothing for each request. Only a request that has turned
// out slow is compared with the timeline. Each of the three lists keeps its latest kKept entries.

#include <deque>

#include "region/services/slow/waits.h"

namespace atolldb::slow {

class Timeline {
 public:
  static constexpr size_t kKept = 4'096;
  // Shorter iterations are not recorded, and a shorter pause between two iterations does not count as sleep.
  static constexpr Duration kResolution = Duration::micros(200);

  void begin_turn(Instant now) { turn_began_ = now; }
  void end_turn(Instant now);
  // The loop was blocked for `time` somewhere between the two instants.
  void note_blocked(Instant begin, Instant end, Cause cause, Duration time);
  // Notes the log's positions in the present iteration.
  void note_log(uint64_t end, uint64_t synced);

  // Returns the earliest time at which an event may have arrived that the loop has handled at `handled`.
  // The loop looks for events between its iterations, so the event has arrived in the iteration before.
  Instant busy_since(Instant handled) const;
  // Returns the end of the iteration that ran at `time`. Its log records and frames have left only then.
  Instant busy_until(Instant time) const;
  // Returns when the loop learned that everything was synced that it had logged by `time`, or never().
  Instant synced_at(Instant time) const;
  // Explains a wait for the loop. The cause is `queue`, except where the loop was blocked.
  Waits wait_for_loop(Instant from, Instant to) const;

 private:
  struct Turn {
    Instant begin, end;
  };
  struct Blocked {
    Instant begin, end;
    Cause cause;
    Duration time;
  };
  struct Logged {
    Instant begin;  // of the iteration that has appended the records
    uint64_t position = 0;
    Instant synced = Instant::never();
  };

  Instant turn_began_;
  std::deque<Turn> turns_;
  std::deque<Blocked> blocked_;
  std::deque<Logged> logged_;
  size_t unsynced_ = 0;  // So many entries at the end of `logged_` await their sync.
};

}  // namespace atolldb::slow
