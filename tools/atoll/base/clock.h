#pragma once
// Reads the monotonic clock and the wall clock, for commands that measure, wait or record a time.

#include <chrono>
#include <thread>

#include "crdt/base/time.h"

namespace atolldb::tools {

inline Instant monotonic_now() {
  const auto since = std::chrono::steady_clock::now().time_since_epoch();
  return {std::chrono::duration_cast<std::chrono::nanoseconds>(since).count()};
}

inline uint64_t wall_now_ms() {
  const auto since = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(since).count());
}

inline void sleep_for(Duration time) { std::this_thread::sleep_for(std::chrono::nanoseconds(time.ns)); }

}  // namespace atolldb::tools
