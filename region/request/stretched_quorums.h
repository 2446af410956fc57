#pragma once
// The quorums that a stretched cluster refuses. Each node checks the requests of all its ports, and
// ATOLL.QUORUM checks its arguments too, so that a refusal leaves the connection usable.

#include <cstdint>
#include <optional>
#include <string>

#include "region/request/request.h"

namespace atolldb::region {

// `r` and `w` are the quorums of the topology.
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
