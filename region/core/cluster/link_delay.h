#pragma once
// Tracks how long frames queue on the two connections between this node and one peer. A large value can
// occupy a slow link for minutes, and every request and reply behind it waits as long. Timeouts that resend
// therefore add round_trip(): a copy would only join the same queue.
//
// Only a connection that moves bytes reports a delay, and a report is forgotten within seconds. So a dead
// link is noticed as quickly as on a fast network, and a frame that was really lost is resent in the end.

#include <algorithm>

#include "crdt/base/time.h"

namespace atolldb::region {

class LinkDelay {
 public:
  // Data for the peer has waited so long at this node.
  void note_unsent(Instant now, Duration waited) { outbound_.note(now, waited); }

  // More bytes of an incomplete frame have arrived from the peer.
  void note_arriving(Instant now) {
    if (now - arrived_ > kWindow) began_ = now;
    arrived_ = now;
    inbound_.note(now, late_ + (now - began_));
  }

  // A frame is complete, and the peer's wall clock in its header is `behind` what earlier frames predict.
  // Returns true if the time that the frame spent on the link explains that, and not a clock that was set.
  bool note_frame(Instant now, Duration behind) {
    arrived_ = kNever;
    const Duration known = inbound_.at(now);
    const bool delayed = known >= kSlow && behind > Duration{} && behind <= known + kWindow;
    late_ = delayed ? behind : Duration{};
    return delayed;
  }

  // The time that a request and its reply may spend in queues.
  Duration round_trip(Instant now) const { return outbound_.at(now) + inbound_.at(now); }
  // This node's connection to the peer is working through a backlog, or was a moment ago.
  bool is_sending(Instant now) const { return outbound_.at(now) >= kSlow; }
  // One frame from the peer has been arriving for a while, and still is.
  bool is_receiving(Instant now) const { return now - arrived_ <= kWindow && arrived_ > began_; }

 private:
  static constexpr Duration kWindow = Duration::seconds(3), kSlow = Duration::seconds(1);
  static constexpr Instant kNever{INT64_MIN / 2};

  // The largest value of the current and the previous window.
  class RecentMax {
   public:
    void note(Instant now, Duration value) {
      if (now >= end_) {
        previous_ = at(now);
        current_ = {};
        end_ = now + kWindow;
      }
      current_ = std::max(current_, value);
    }
    Duration at(Instant now) const {
      if (now < end_) return std::max(previous_, current_);
      return now < end_ + kWindow ? current_ : Duration{};
    }

   private:
    Duration previous_, current_;
    Instant end_ = kNever;
  };

  RecentMax outbound_, inbound_;
  Instant began_ = kNever, arrived_ = kNever;  // when the incomplete frame was first and last seen to grow
  Duration late_;                              // how long the last complete frame had queued
};

}  // namespace atolldb::region
