#pragma once
// One node's time, as `TimeKeeper` has last decided it (docs/internals/replication.md, rule 67). The
// monotonic clock carries two times between those decisions:
//
// - The *agreed time* estimates the real time. Clients name absolute times on this scale.
// - The *data time* is the agreed time plus the *lead*. Timestamps and stored expiry times use this scale.
//   The lead is zero until most clocks are set back. It lets TTLs run on, because timestamps cannot fall.

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <optional>

#include "crdt/base/time.h"
#include "crdt/causality/lead.h"
#include "region/core/formats/clock_report.h"

namespace atolldb::region {

// Returns a time of day as its distance from this machine's monotonic clock.
inline int64_t offset_of(uint64_t time_ms, Now now) {
  return static_cast<int64_t>(time_ms - static_cast<uint64_t>(now.monotonic.ns / 1'000'000));
}

inline uint64_t time_at(int64_t offset, Now now) {
  return static_cast<uint64_t>(std::max<int64_t>(0, now.monotonic.ns / 1'000'000 + offset));
}

struct AgreedTime {
  // Two times agree if they are this close.
  static constexpr int64_t kAgreeMs = 500;
  // A wall clock that is this close to the agreed time is used as it is, so that it matches local clients.
  static constexpr int64_t kOwnClockMs = 100;

  uint64_t agreed_ms(Now now) const {
    if (!offset || std::abs(offset_of(now.wall_ms, now) - *offset) <= kOwnClockMs) return now.wall_ms;
    return time_at(*offset, now);
  }
  uint64_t data_ms(Now now) const {
    const uint64_t real_ms = agreed_ms(now);
    return real_ms + lead.at(real_ms);
  }
  uint64_t lead_ms(Now now) const { return lead.at(agreed_ms(now)); }
  // Returns whether the node must not join yet, because too few clocks show its time.
  bool is_awaited(bool has_lost_disk) const { return lacks_clocks && (has_lost_disk || !may_be_founder); }

  std::optional<int64_t> offset;  // the offset of the agreed time
  crdt::Lead lead;
  uint64_t lead_changed_ms = 0;  // the data time at which the lead of this process has last changed, or 0
  ClockReport for_older_peers;   // The sender fills in `agreed_ms` unless that is 0.

  // These fields matter until the node joins.
  bool lacks_clocks = false;
  bool may_be_founder = false;  // The node has never known the time, and the running clocks agree.
  Duration join_delay;          // The node listens this long for peers that could correct its time.

  // These fields are for the status.
  bool is_confirmed = false;  // A majority of the cluster's clocks has shown the agreed time.
  bool has_majority = false;  // Such a majority shows the time with which the wall clock is compared.
  bool is_disputed = false;   // A clock is far from the agreed time, and no majority can settle that.
  int64_t clock_ahead_ms = 0;
  uint64_t apart_ms = 0;  // how far the data time is ahead of the data time of another region
};

}  // namespace atolldb::region
