#pragma once
// Recognizes a path that silently drops large packets, as one with a wrong MTU does (RFC 2923). On such a
// path every handshake succeeds, and the connection times out at its first large frame. RingLinks keeps one
// watch for each peer, and then connects with packets that every path carries.

#include "crdt/base/time.h"

namespace atolldb::region {

class BlackHoleWatch {
 public:
  static constexpr int kSmallPayloadBytes = 536;

  void note_opened(Instant now) { opened_ = now; }
  void note_ended(Instant now, bool has_timed_out) {
    early_timeouts_ = has_timed_out && now - opened_ < kShortLife ? early_timeouts_ + 1 : 0;
  }
  // One early timeout may be an ordinary outage.
  bool needs_small_packets() const { return early_timeouts_ >= 2; }

 private:
  static constexpr Duration kShortLife = Duration::seconds(15);

  Instant opened_;
  unsigned early_timeouts_ = 0;  // in a row
};

}  // namespace atolldb::region
