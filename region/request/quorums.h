#pragma once
// Decides which quorums are weak (docs/concepts/weak-quorums.md). In these functions, `home` has the members
// n, r and w of the region's topology, and an R or W of 0 selects the topology's value.

#include <cstdint>
#include <optional>
#include <string>

#include "region/request/request.h"

namespace atolldb::region {

// Returns whether the region's quorums need not overlap. A configured R = 1 or W = 1 is then weak.
bool has_loose_quorums(const auto& home) { return home.r + home.w <= home.n; }

// Returns whether this W asks for a weak write, whatever the topology's quorums are.
constexpr bool asks_for_weak_write(uint32_t w) { return w == 1 || (w & kSloppy) != 0; }

bool reads_weakly(uint32_t r, const auto& home) {
  return (r != 0 ? r : home.r) == 1 && home.n != 1 && (home.r != 1 || has_loose_quorums(home));
}

bool writes_weakly(uint32_t w, const auto& home) {
  return (w == 0 ? home.w == 1 && has_loose_quorums(home) : asks_for_weak_write(w)) && home.n != 1;
}

// Returns the error of a stretched cluster, whose topology has the quorums `r` and `w`.
inline std::optional<Error> refusal_of_weak_quorums(const Request& request, uint32_t r, uint32_t w) {
  if (request.local || (request.r != 0 && request.r < r))
    return Error{Errc::invalid, "a stretched cluster refuses local reads and read quorums below " +
                                    std::to_string(r) + ", because they can miss acknowledged writes"};
  if (is_sloppy(request) || (request.w != 0 && request.w < w))
    return Error{Errc::invalid, "a stretched cluster refuses sloppy quorums and write quorums below " +
                                    std::to_string(w) +
                                    ", because such writes can be lost or contradict each other"};
  return std::nullopt;
}

}  // namespace atolldb::region
