#include <catch2/catch.hpp>

#include "tests/sim/extent_history.h"

namespace atolldb::sim {
namespace {

void check_extent_histories(uint64_t first, uint64_t last) {
  for (uint64_t seed = first; seed <= last; ++seed) {
    CAPTURE(seed);
    CHECK(run_extent_history(seed).value_or("") == "");
  }
}

TEST_CASE("extents: stories and random histories, nothing is lost or mixed silently") {
  check_extent_histories(1, 100);
}

TEST_CASE("extents: more random histories, nothing is lost or mixed silently", "[.extent-seeds]") {
  check_extent_histories(101, 10'000);
}

}  // namespace
}  // namespace atolldb::sim
