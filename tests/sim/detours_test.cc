// A third region carries the traffic of two regions whose link has failed.

#include <catch2/catch.hpp>
#include <string>

#include "tests/sim/backup_setting_runs.h"
#include "tests/sim/detour_runs.h"
#include "tests/sim/run.h"
#include "tests/sim/trail_runs.h"
#include "tests/sim/user_runs.h"

namespace atolldb::sim {

TEST_CASE("backup setting: lost nodes, regions and stores, one node keeps writing (rule 120)", "[sim]") {
  for (const char* name : kBackupSettingRuns)
    for (uint64_t seed = 1; seed <= 3; ++seed) {
      INFO(name << ", seed " << seed);
      CHECK(run_backup_setting(name, seed).value_or("") == "");
    }
}

TEST_CASE("users: cuts, relays and lost disks, revocations spread and win (rule 61)", "[sim]") {
  for (const char* name : kUserRuns)
    for (uint64_t seed = 1; seed <= 3; ++seed) {
      INFO(name << ", seed " << seed);
      CHECK(run_users(name, seed).value_or("") == "");
    }
}

TEST_CASE("events: floods, cuts and crashes, all nodes keep the same audit trail (rule 63)", "[sim]") {
  for (const char* name : kTrailRuns)
    for (uint64_t seed = 1; seed <= 3; ++seed) {
      INFO(name << ", seed " << seed);
      CHECK(run_trail(name, seed).value_or("") == "");
    }
}

TEST_CASE("detours: a link fails, everything flows through a third region and only then (G3, G8, G11)",
          "[sim]") {
  const std::string name = GENERATE(from_range(detour_runs()));
  INFO(name);
  CHECK(run_detour(name, 1).value_or("") == "");
}

TEST_CASE("detours: the scripted runs with other timings, all hold", "[.detour-seeds]") {
  const std::string name = GENERATE(from_range(detour_runs()));
  for (uint64_t seed = 2; seed <= 40; ++seed) {
    INFO(name << ", seed " << seed);
    CHECK(run_detour(name, seed).value_or("") == "");
  }
}

TEST_CASE("detours: links fail among other faults, frames are relayed and no guarantee is broken", "[sim]") {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/detours.toml");
  REQUIRE(scenario);
  uint64_t detours = 0;
  for (uint64_t seed = 1; seed <= 3 || detours == 0; ++seed) {
    REQUIRE(seed <= 100);
    const RunResult result = run(make_plan(*scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
    detours += result.probes.count(Probe::detour);
  }
}

}  // namespace atolldb::sim
