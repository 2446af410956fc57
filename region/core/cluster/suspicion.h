#pragma once
// The phi-accrual failure detector of one link (Hayashibara et al., 2004; rule 31 of
// docs/internals/replication.md). It learns the mean and the deviation of the silences between a peer's
// frames. Phi is -log10 of the probability that a live peer stays silent for as long as this one has. The
// peer counts as down at phi 8, which a normal distribution reaches 5.6 deviations above its mean.
//
// Owned by Peer. Its instants are those of a clock that stands still while this node is paused.

#include <algorithm>
#include <cstdint>

#include "crdt/base/time.h"

namespace atolldb::region {

class Suspicion {
 public:
  static constexpr double kPhiMax = 100;

  struct Rhythm {
    Duration heartbeat;
    Duration timeout_min, timeout_max;
  };

  // A frame has arrived. A sample is the longest silence within one heartbeat interval, because single frames
  // of a busy link would teach the detector microseconds.
  void note_frame(Instant now, const Rhythm& rhythm) {
    longest_ = std::max(longest_, silence(now));
    heard_ = now;
    if (now - sampled_ >= rhythm.heartbeat) take_sample(rhythm);
  }
  // The peer has shown that it lives in another way, which says nothing of its rhythm.
  void note_alive(Instant now) { heard_ = now; }
  // Another process speaks for the peer.
  void forget_rhythm() { samples_ = 0; }

  Duration silence(Instant now) const { return now - heard_; }
  // The silence at which phi is 8, within the rhythm's bounds.
  Duration timeout(const Rhythm& rhythm) const;
  // Phi after `silence`, scaled so that it is 8 at `timeout`. It is only shown, and decides nothing.
  double phi(Duration silence, Duration timeout) const;

 private:
  void take_sample(const Rhythm& rhythm);

  Instant heard_{INT64_MIN / 2}, sampled_{INT64_MIN / 2};
  Duration longest_;                    // since the last sample
  int64_t mean_us_ = 0, variance_ = 0;  // moving averages; the variance is in square microseconds
  int64_t samples_ = 0;                 // counted up to the weight of the averages
};

}  // namespace atolldb::region
