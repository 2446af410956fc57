#include <catch2/catch.hpp>
#include <sstream>

#include "tests/sim/extent_history.h"
#include "tests/sim/plan.h"
#include "tests/sim/stage.h"
#include "tests/sim/swarm.h"

namespace atolldb::sim {
namespace {

std::string trace_of_extent_history(uint64_t seed) {
  constexpr size_t kBytesShown = 6'000;
  std::ostringstream out;
  Stage::trace_to = &out;
  run_extent_history(seed);
  Stage::trace_to = nullptr;
  const std::string trace = out.str();
  return trace.substr(trace.size() - std::min(trace.size(), kBytesShown));
}

void check_extent_histories(uint64_t first, uint64_t last) {
  for (uint64_t seed = first; seed <= last; ++seed) {
    const std::string wrong = run_extent_history(seed).value_or("");
    INFO("seed " << seed << '\n' << (wrong.empty() ? "" : trace_of_extent_history(seed)));
    CHECK(wrong == "");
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
