#pragma once
// How far a region's timestamps and stored expiry times, which are *data times*, are ahead of the real time
// (rule 67 of docs/internals/replication.md). The values 0 and kNever mean "no time" on both scales.
//
// A lead can shrink by a plan: the data time runs at half speed until `surplus_ms` is gone, at the real time
// `shrunk_at_ms`. Every translation follows the plan, so a TTL that is set meanwhile lasts its real duration.

#include <algorithm>
#include <compare>
#include <cstdint>

#include "crdt/causality/hlc.h"

namespace atolldb::crdt {

struct Lead {
  uint64_t ms = 0;  // the lead without the surplus
  uint64_t surplus_ms = 0, shrunk_at_ms = 0;

  uint64_t at(uint64_t real_ms) const {
    return real_ms >= shrunk_at_ms ? ms : ms + std::min(surplus_ms, (shrunk_at_ms - real_ms) / 2);
  }
  uint64_t to_data(uint64_t real_ms) const {
    return real_ms == 0 || real_ms > kDeadlineMax ? real_ms : std::min(real_ms + at(real_ms), kDeadlineMax);
  }
  uint64_t to_real(uint64_t data_ms) const {
    if (data_ms == 0 || data_ms == kNever) return data_ms;
    const uint64_t shrunk_ms = shrunk_at_ms + ms;
    const uint64_t lead_ms = data_ms >= shrunk_ms ? ms : ms + std::min(surplus_ms, shrunk_ms - data_ms);
    return std::max(data_ms, lead_ms + 1) - lead_ms;
  }
  // Returns the data time at which a real duration that begins at `data_ms` ends.
  uint64_t after(uint64_t data_ms, uint64_t duration_ms) const {
    if (surplus_ms == 0 || duration_ms <= 1) return data_ms + duration_ms;
    return to_data(to_real(data_ms) + duration_ms);
  }
  // Returns the real duration between two data times.
  uint64_t between(uint64_t from_ms, uint64_t to_ms) const {
    return surplus_ms == 0 ? to_ms - from_ms : to_real(to_ms) - to_real(from_ms);
  }

  friend auto operator<=>(const Lead&, const Lead&) = default;  // NOLINT(modernize-use-nullptr)
};

}  // namespace atolldb::crdt
