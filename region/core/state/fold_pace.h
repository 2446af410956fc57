#pragma once
// When a node folds the entries of finished starts (docs/internals/replication.md, rule 38), and how it keeps
// its own starts above all floors (rule 39). The pace never decides whether a fold is safe.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "crdt/base/time.h"

namespace atolldb::region {

struct FoldPace {
  // The delay before a round begins, and before a round that has failed is repeated. Clients that retry an
  // increment need that time, because a folded dot no longer proves that their increment was counted.
  Duration delay = Duration::seconds(15);
  // A partition's first fold waits for so many entries, so that young clusters do no extra work.
  size_t first_entries = 4;
};

// Returns the lowest start for a process that may run on an outdated disk without knowing it: the number of
// seconds since 2020. No coordinator folds a start that has not fallen below this number.
constexpr uint32_t start_by_time(uint64_t wall_ms) {
  constexpr uint64_t kYear2020 = 1'577'836'800;
  constexpr uint64_t kLeast = uint64_t{1} << 20, kMost = UINT32_MAX - (uint64_t{1} << 28);
  return static_cast<uint32_t>(std::clamp(wall_ms / 1000, kYear2020 + kLeast, kYear2020 + kMost) - kYear2020);
}

}  // namespace atolldb::region
