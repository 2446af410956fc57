// How many clients may connect, by the file descriptors that there are.

#include "region/io/ports/descriptors.h"

#include <algorithm>
#include <catch2/catch.hpp>
#include <cstdint>

namespace atolldb::region {
namespace {

size_t all_of(const DoorLimits& limits) {
  return limits.resp.connections_max + limits.http.connections_max + limits.http.refused_max;
}

TEST_CASE("file descriptors: enough of them, the ports take what they always do", "[region]") {
  for (const size_t descriptors : {size_t{524'288}, SIZE_MAX}) {
    const DoorLimits limits = door_limits(descriptors, 9);
    CHECK(!limits.lowered);
    CHECK(limits.resp.connections_max == RespLimits{}.connections_max);
    CHECK(limits.http.connections_max == HttpLimits{}.connections_max);
  }
}

TEST_CASE("file descriptors: few of them, up to half are kept for the store and other nodes (hazard 70)",
          "[region]") {
  for (const size_t descriptors : {64, 256, 1'024, 4'096, 10'000})
    for (const size_t nodes : {1, 9, 60}) {
      INFO(descriptors << " descriptors, " << nodes << " nodes");
      const DoorLimits limits = door_limits(descriptors, nodes);
      CHECK(limits.lowered);
      CHECK(descriptors - all_of(limits) >= std::min(descriptors / 2, 256 + 16 * nodes));
      CHECK(limits.resp.connections_max >= descriptors / 4);
      CHECK(limits.http.connections_max > 0);
    }
}

}  // namespace
}  // namespace atolldb::region
