// A simulated day of small clusters with few requests, and six hours. The seeds of these are new where
// ATOLL_SIM_NEW_DAY is set; the short runs of seeds_test.cc have new ones every time.

#include <catch2/catch.hpp>
#include <chrono>
#include <cstdlib>
#include <iostream>

#include "tests/sim/report.h"

using namespace atolldb;
using namespace atolldb::sim;

namespace {
void run_hours(int64_t hours, uint64_t seed) {
  const auto began = std::chrono::steady_clock::now();
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/long.toml");
  REQUIRE(scenario);
  Report report;
  for (; report.simulated() < Duration::seconds(hours * 3'600); ++seed) {
    const Plan plan = make_plan(*scenario, seed);
    const RunResult result = run(plan);
    report.add(result);
    INFO("seed " << seed << " of tests/sim/scenarios/long.toml: " << describe(plan));
    INFO((result.violation ? result.violation->property + ": " + result.violation->what : "well"));
    REQUIRE_FALSE(result.violation);
  }
  const double seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count();
  std::cout << report.text(seconds) << "figures: " << report.simulated().as_seconds() / 86'400
            << " simulated days in " << seconds << " s, no violation\n";
}
}  // namespace

TEST_CASE("simulator: one day, no guarantee is broken", "[sim][one-day]") { run_hours(24, 1); }

TEST_CASE("simulator: six hours, no guarantee is broken", "[sim][six-hours]") {
  const auto now = static_cast<uint64_t>(std::chrono::system_clock::now().time_since_epoch().count());
  const uint64_t first = std::getenv("ATOLL_SIM_NEW_DAY") ? now / 1'000'000 % 1'000'000'000 : 10'000;
  std::cout << "seeds from " << first << "\n";
  run_hours(6, first);
}
