#pragma once
// The clocks that one node can read at one moment, and the majorities among them (rule 67). All times are
// offsets from this machine's monotonic clock (see offset_of()), unless their names end in `_ms`.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "crdt/base/ids.h"
#include "region/core/cluster/agreed_time.h"

namespace atolldb::region {

// Clocks that are this close suffice for a region to serve after a reboot.
inline constexpr int64_t kRoughlyAgreeMs = 10'000;

// A peer has read its time at some moment of a round trip, so only these bounds are known.
struct TimeBounds {
  int64_t low = 0, high = 0;

  int64_t nearest(int64_t time) const { return std::clamp(time, low, high); }
  bool shows(int64_t time, int64_t within = AgreedTime::kAgreeMs) const {
    return std::abs(time - nearest(time)) <= within;
  }
  int64_t middle() const { return low + (high - low) / 2; }
};

// Returns the bounds of the median. Of two middle times, the earlier counts. Requires: `times` is not empty.
TimeBounds median_of(std::vector<TimeBounds> times);

// Holds one node's ClockAnswer.
struct ClockReading {
  RegionId region{};
  bool is_local = false, has_time = false, is_imposed = false;
  TimeBounds clock, agreed, data;
  uint64_t data_ms = 0, stamp_ms = 0;
  TimeDecision decision;
};

// Requires: `question` was asked `round_trip_ms` before `now`.
ClockReading reading_of(const ClockAnswer& answer, Now now, int64_t round_trip_ms);

struct ClockSurvey {
  // Counts the clocks that show one time. Nodes that are down count against every majority.
  struct Votes {
    size_t all = 0, local = 0;
    bool of_cluster = false;  // The clocks are a majority of the cluster, and not all of one region.
    bool of_region = false;   // The clocks are a majority of this node's region.
  };

  // Ignores the clocks that may also show `unless`.
  Votes votes_for(int64_t time, std::optional<int64_t> unless = {}) const;
  // Returns whether, in every region, most of the running nodes' clocks show the time.
  bool is_unopposed(int64_t time) const;
  // Returns the time of the clocks that agree with `time`, as close to this node's clock as they allow.
  int64_t refine(int64_t time) const;
  size_t local_readings() const;
  const ClockReading& own() const { return readings.front(); }

  std::vector<ClockReading> readings;  // This node comes first. A peer whose answers are late has no reading.
  std::vector<RegionId> running;       // the region of each node that is up, including this node
  size_t nodes = 1, local_nodes = 1;   // the sizes of the cluster and of this region
};

}  // namespace atolldb::region
