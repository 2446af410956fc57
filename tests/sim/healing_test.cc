// Stewards take dead nodes out of the ring, and bring them back.

#include <catch2/catch.hpp>
#include <string>

#include "tests/sim/healing_runs.h"
#include "tests/sim/run.h"

namespace atolldb::sim {
namespace {

void run_healing_seeds(uint64_t first, uint64_t last) {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/healing.toml");
  REQUIRE(scenario);
  uint64_t changes = 0;
  for (uint64_t seed = first; seed <= last || changes == 0; ++seed) {
    REQUIRE(seed <= last + 100);
    const RunResult result = run(make_plan(*scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
    changes += result.probes.count(Probe::automatic_change);
  }
}

}  // namespace

TEST_CASE("healing: nodes fail and return, the steward acts or says why it waits", "[sim]") {
  const std::string name = GENERATE(from_range(healing_runs()));
  INFO(name);
  CHECK(run_healing(name, 1).value_or("") == "");
}

TEST_CASE("healing: automatic changes among other faults, no guarantee is broken", "[sim]") {
  run_healing_seeds(1, 5);
}

TEST_CASE("healing: the scripted runs with other rings and timings, all hold", "[.healing-seeds]") {
  const std::string name = GENERATE(from_range(healing_runs()));
  for (uint64_t seed = 2; seed <= 10; ++seed) {
    INFO(name << ", seed " << seed);
    CHECK(run_healing(name, seed).value_or("") == "");
  }
}

TEST_CASE("healing: more seeds with automatic changes, no guarantee is broken", "[.healing-seeds]") {
  run_healing_seeds(7, 300);
}

}  // namespace atolldb::sim
