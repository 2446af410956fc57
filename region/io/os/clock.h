#pragma once
// The one place where the daemon reads clocks.

#include <chrono>
#include <ctime>

#include "crdt/base/time.h"

namespace atolldb::region {

inline Now system_now() {
  using std::chrono::duration_cast;
  const auto monotonic = std::chrono::steady_clock::now().time_since_epoch();
  const auto wall = std::chrono::system_clock::now().time_since_epoch();
  return {Instant{duration_cast<std::chrono::nanoseconds>(monotonic).count()},
          static_cast<uint64_t>(duration_cast<std::chrono::milliseconds>(wall).count())};
}

inline Duration read_clock(clockid_t clock) {
  timespec time{};
  clock_gettime(clock, &time);
  return Duration::seconds(time.tv_sec) + Duration::nanos(time.tv_nsec);
}

// Returns the processor time of the calling thread. Unlike system_now(), this is a system call.
inline Duration thread_time() { return read_clock(CLOCK_THREAD_CPUTIME_ID); }

inline Duration monotonic_time() {
  return {std::chrono::nanoseconds(std::chrono::steady_clock::now().time_since_epoch()).count()};
}

}  // namespace atolldb::region
