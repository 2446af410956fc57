// Whole runs: some seeds that are always the same, each twice (G13), and some that nobody has run before.
// No test here relies on what a certain seed does, because every change of the protocol changes that.

#include <algorithm>
#include <catch2/catch.hpp>
#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <iostream>
#include <string>
#include <vector>

#include "tests/sim/report.h"
#include "tests/sim/shrink.h"
#include "tests/sim/swarm.h"

using namespace atolldb;
using namespace atolldb::sim;

namespace {
constexpr uint64_t kNewSeeds = 20;

void run_clean(uint64_t seed, bool twice) {
  const Plan plan = draw_swarm(seed);
  const RunResult result = run(plan);
  INFO("seed " << seed << ": " << describe(plan));
  if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
  if (twice) CHECK(run(plan).trace_hash == result.trace_hash);
}
}  // namespace

TEST_CASE(
    "simulator: fixed seeds, no guarantee is broken and a second run is the same"
    " (hazard 1, hazard 7, hazard 8, hazard 11, hazard 20, hazard 25, hazard 40, hazard 45,"
    " hazard 53, G1, G3, G4, G7, G12, G13)",
    "[sim][fixed-seeds]") {
  for (uint64_t seed = 1; seed <= 25; ++seed) run_clean(seed, true);
}

TEST_CASE("simulator: seeds that nobody has run, no guarantee is broken", "[sim]") {
  const auto first = static_cast<uint64_t>(std::chrono::system_clock::now().time_since_epoch().count()) /
                     1'000'000 % 1'000'000'000;
  std::cout << "new seeds " << first << ".." << first + kNewSeeds - 1 << "\n";
  for (uint64_t seed = first; seed < first + kNewSeeds; ++seed) run_clean(seed, false);
}

namespace {
// Runs seeds with these faults until each of the states has been reached.
void run_until_reached(std::vector<std::string> faults, const std::vector<Probe>& states) {
  Scenario scenario;
  scenario.regions = {1, 2};
  scenario.nodes = {3, 5};
  scenario.seconds = {30, 60};
  scenario.operations_per_second = {10, 20};
  scenario.fault_every_ms = {1'000, 6'000};
  scenario.faults = std::move(faults);
  Report report;
  const auto is_rare = [&report](Probe state) { return report.count(state) < 3; };
  for (uint64_t seed = 1; std::ranges::any_of(states, is_rare); ++seed) {
    REQUIRE(seed <= 200);
    const RunResult result = run(make_plan(scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
    report.add(result);
  }
}
}  // namespace

// Hazard 9. The address may be that of either, and who is told to stop has to be the one who is meant.
TEST_CASE(
    "simulator: a disk is cloned and used twice, the right process stops and no dot comes twice (hazard 9)",
    "[sim]") {
  run_until_reached({"cloned disk", "kill"}, {Probe::newcomer_stopped, Probe::passed_over_stopped});
}

TEST_CASE("simulator: W disks of a region are lost at once, all votes come back", "[sim]") {
  run_until_reached({"lost disks", "kill"}, {Probe::too_few_kept_theirs});
}

// These seeds reach an undated feed index, an undone arrival with changed users, and a lagging candidate.
TEST_CASE("simulator: seeds that have found faults, they stay clean", "[sim]") {
  const uint64_t seed = GENERATE(1480361, 1481047, 1481698);
  INFO("seed " << seed);
  CHECK(run(draw_recorded_swarm(seed)).violation.value_or(Violation{}).what == "");
}

// The plan ends right after the invitations, so most machines join later.
TEST_CASE("simulator: machines join after the faults, the joins end and new regions get their readers",
          "[sim]") {
  Scenario scenario;
  scenario.nodes = {2, 2};
  scenario.spares = scenario.partitions = scenario.seconds = {1, 1};
  scenario.quorums = {{1, 1, 1}};
  scenario.loads = {Load{}};
  scenario.no_faults = true;
  const uint64_t spare_regions = GENERATE(0, 1);
  scenario.spare_regions = {spare_regions, spare_regions};
  scenario.regions = {1 + spare_regions, 1 + spare_regions};
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    Plan plan = make_plan(scenario, seed);
    plan.world.has_joins = true;
    if (spare_regions > 0) plan.streams.emplace();
    const RunResult result = run(plan);
    INFO("seed " << seed << " with " << spare_regions << " spare regions");
    CHECK(result.violation.value_or(Violation{}).what == "");
  }
}

// What an exchange brings is more than both memtables hold, again and again.
TEST_CASE("simulator: memtables smaller than an update, no node stops", "[sim]") {
  Scenario scenario;
  scenario.nodes = {3, 5};
  scenario.memtable_kib = {64, 64};
  scenario.operations_per_second = {40, 80};
  scenario.fault_every_ms = {300, 2'000};
  scenario.faults = {"older disk", "lost disk", "kill", "cut regions"};
  Load large, strings;
  large.kind = LoadKind::collection;
  large.deletes_percent = 40;
  strings.value_bytes = {1'000, 40'000};
  scenario.loads = {large, strings};
  for (const uint64_t seed : {1, 2}) {
    const RunResult result = run(make_plan(scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
  }
}

TEST_CASE("simulator: two seeds of each scenario file, no guarantee is broken (hazard 75, hazard 76)",
          "[sim]") {
  for (const auto& file : std::filesystem::directory_iterator(ATOLL_SOURCE_DIR "/tests/sim/scenarios")) {
    INFO(file.path());
    const auto scenario = load_scenario(file.path());
    REQUIRE(scenario);
    if (scenario->seconds.least >= 600) continue;  // These scenarios simulate hours, or measure speed.
    for (const uint64_t seed : {101, 102}) {
      const RunResult result = run(make_plan(*scenario, seed));
      INFO("seed " << seed);
      if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
    }
  }
}

TEST_CASE("simulator: many seeds, every pair of features meets and no guarantee is broken", "[.all-pairs]") {
  Report report;
  for (uint64_t seed = 1; !report.pairs().missed().empty(); ++seed) {
    INFO("seed " << seed << "; " << report.pairs().missed().front());
    REQUIRE(seed <= 3'000);
    const RunResult result = run(draw_swarm(seed));
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
    report.add(result);
  }
}

TEST_CASE("features: two runs have one feature each, their pair is missed until one run has both", "[sim]") {
  RunResult folding, restoring;
  folding.probes.hit(Probe::fold);
  restoring.probes.hit(Probe::put_back);
  Report report;
  const auto misses = [&report](const char* pair) {
    return std::ranges::count(report.missed(), std::string("no run had both ") + pair) == 1;
  };
  report.add(folding);
  report.add(restoring);
  CHECK(misses("restores and folds"));
  restoring.probes.hit(Probe::fold);
  report.add(restoring);
  CHECK_FALSE(misses("restores and folds"));
  CHECK(report.pairs().runs_with(Feature::folds, Feature::restores) == 1);
  CHECK(report.pairs().runs_with(Feature::folds, Feature::folds) == 2);
}

TEST_CASE("features: a request was refused or a fault was left out, neither counts", "[sim]") {
  RunResult result;
  Operation& push = result.history.emplace_back();
  push.op = region::Op::rpush;
  push.answered = true;
  push.outcome = region::Outcome::rejected;
  result.faults.left_out[static_cast<size_t>(FaultKind::add_region)] = 1;
  CHECK(features_of(result).none());
  push.outcome = region::Outcome::done;
  CHECK(features_of(result) == Features().set(static_cast<size_t>(Feature::lists)));
}

TEST_CASE("simulator: a broken run, is made short and fails in the same way every time", "[sim]") {
  Scenario scenario;
  scenario.regions = {2, 2};
  scenario.seconds = {10, 10};
  Plan plan = make_plan(scenario, 3);
  plan.world.network.distance_us.assign(2,
                                        {600'000'000, 600'000'000});  // ten minutes: nobody converges in time
  const RunResult broken = run(plan);
  REQUIRE(broken.violation);
  const Shrunk shrunk = shrink(plan, *broken.violation, 12);
  REQUIRE(shrunk.result.violation);
  CHECK(shrunk.result.violation->property == broken.violation->property);
  CHECK(shrunk.plan.operations.size() < plan.operations.size());
  CHECK(describe(shrunk.plan, shrunk.result) == describe(shrunk.plan, run(shrunk.plan, {true})));
}
