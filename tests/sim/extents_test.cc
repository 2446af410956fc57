#include <catch2/catch.hpp>

#include "tests/sim/extent_history.h"
#include "tests/sim/plan.h"
#include "tests/sim/swarm.h"

namespace atolldb::sim {
namespace {

void check_extent_histories(uint64_t first, uint64_t last) {
  for (uint64_t seed = first; seed <= last; ++seed) {
    CAPTURE(seed);
    CHECK(run_extent_history(seed).value_or("") == "");
  }
}

TEST_CASE("extents: stories and random histories, nothing is lost or mixed silently") {
  check_extent_histories(1, 250);
}

TEST_CASE("extents: the default swarm, many seeds mix them with TTLs, restores and several regions") {
  int mixed = 0;
  for (uint64_t seed = 1; seed <= 50; ++seed)
    if (const Plan plan = draw_swarm(seed);
        plan.has_extents && plan.lasting_regions > 1 && has_right_clocks(plan))
      ++mixed;
  CHECK(mixed >= 5);
}

TEST_CASE("extents: their scenario, every seed has TTLs, restores, fences, several regions and faults") {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/extents.toml");
  REQUIRE(scenario);
  for (uint64_t seed = 1; seed <= 200; ++seed) {
    const Plan plan = make_plan(*scenario, seed);
    CHECK((plan.has_extents && plan.lasting_regions > 1 && has_right_clocks(plan) && !plan.faults.empty()));
    CHECK(!plan.world.databases.empty());
  }
}

TEST_CASE("extents: more random histories, nothing is lost or mixed silently", "[.extent-seeds]") {
  check_extent_histories(251, 10'000);
}

}  // namespace
}  // namespace atolldb::sim
