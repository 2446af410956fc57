#pragma once
// Measures how long page faults block the thread that owns this object. The kernel counts faults but does not
// time them. If some work had major faults, they get the time in which the thread neither ran nor waited for
// a processor. The counters are read every few milliseconds and after long work, and never for each request.

#include <cstdint>

#include "crdt/base/time.h"
#include "region/io/os/descriptor.h"

namespace atolldb::region {

class FaultTimer {
 public:
  FaultTimer();

  void begin_work(Instant now) {
    if (now - sampled_at_ >= kSampleEvery) sample(now);
  }
  // Returns how long faults have blocked the work between the two instants.
  Duration end_work(Instant began, Instant now);

 private:
  static constexpr Duration kSampleEvery = Duration::millis(5);

  void sample(Instant now);

  const Descriptor schedstat_;
  Instant sampled_at_{INT64_MIN / 2};
  uint64_t faults_ = 0;
  Duration runnable_;  // Until the sample, the thread had run or waited for a processor for this long.
  Duration worked_;    // since the sample
};

}  // namespace atolldb::region
