// No event of a node passes much of what is large or gone.

#include <catch2/catch.hpp>

#include "tests/sim/run.h"

using namespace atolldb;
using namespace atolldb::sim;

TEST_CASE("turns: queues, expired keys and cleared sets lie in the way, no event passes much of them",
          "[sim]") {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/gone.toml");
  REQUIRE(scenario);
  for (const uint64_t seed : {1, 2, 3, 4}) {
    const RunResult result = run(make_plan(*scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
  }
}
