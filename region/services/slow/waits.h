#pragma once
// A span of time, divided among the causes of waiting.

#include <algorithm>
#include <numeric>

#include "crdt/encoding/wire.h"
#include "region/services/slow/trace.h"

namespace atolldb::slow {

constexpr int64_t micros_of(Duration time) { return time.ns / 1'000; }

struct Waits {
  static Waits of(Cause cause, Duration time) {
    Waits waits;
    waits[cause] = std::max(time, Duration{});
    return waits;
  }
  Duration& operator[](Cause cause) { return times[static_cast<size_t>(cause)]; }
  Duration total() const { return std::accumulate(times.begin(), times.end(), Duration{}); }
  const char* name_of_longest() const {
    return kCauseNames[static_cast<size_t>(std::ranges::max_element(times) - times.begin())];
  }

  // Adds `more`, which is scaled down if the total would otherwise exceed `limit`.
  void add(const Waits& more, Duration limit) {
    const Duration room = limit - total(), wanted = more.total();
    if (room.ns <= 0 || wanted.ns <= 0) return;
    const double share = std::min(1.0, room.as_seconds() / wanted.as_seconds());
    for (size_t i = 0; i < kCauses; ++i)
      times[i].ns += static_cast<int64_t>(static_cast<double>(more.times[i].ns) * share);
  }
  // Gives `cause` the time that the total lacks to reach `limit`.
  void fill(Cause cause, Duration limit) { (*this)[cause].ns += std::max<int64_t>((limit - total()).ns, 0); }

  void write(crdt::Writer& out) const {
    for (const Duration time : times) out.uint(static_cast<uint64_t>(micros_of(time)));
  }
  static Waits read(crdt::Reader& in) {
    constexpr uint64_t kMicrosMax = uint64_t{1} << 48;  // Sums of such times cannot overflow.
    Waits waits;
    for (Duration& time : waits.times) time = Duration::micros(static_cast<int64_t>(in.uint(kMicrosMax)));
    return waits;
  }

  std::array<Duration, kCauses> times{};
};

}  // namespace atolldb::slow
