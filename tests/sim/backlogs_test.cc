// A backlog of overwrites travels between regions as its result.

#include <catch2/catch.hpp>
#include <string>

#include "tests/sim/backlog_runs.h"
#include "tests/sim/run.h"
#include "tests/sim/stage.h"

namespace atolldb::sim {

TEST_CASE("backlogs: a sync replaces a backlog only where it is smaller, and loses nothing (G3, G4, G8)",
          "[sim]") {
  const std::string name = GENERATE(from_range(backlog_runs()));
  INFO(name);
  CHECK(run_backlog(name, 1).value_or("") == "");
}

TEST_CASE("backlogs: the scripted runs with other timings, all hold", "[.backlog-seeds]") {
  const std::string name = GENERATE(from_range(backlog_runs()));
  for (uint64_t seed = 2; seed <= 10; ++seed) {
    INFO(name << ", seed " << seed);
    CHECK(run_backlog(name, seed).value_or("") == "");
  }
}

TEST_CASE("backlogs: syncs replace backlogs among other faults, every guarantee holds", "[sim]") {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/backlogs.toml");
  REQUIRE(scenario);
  for (uint64_t seed = 1; seed <= 4; ++seed) {
    const RunResult result = run(make_plan(*scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
  }
}

TEST_CASE("backlogs: nodes with short logs restart during long syncs, every sync ends", "[sim]") {
  const auto scenario = load_scenario(ATOLL_SOURCE_DIR "/tests/sim/scenarios/resumes.toml");
  REQUIRE(scenario);
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    const RunResult result = run(make_plan(*scenario, seed));
    INFO("seed " << seed);
    if (result.violation) FAIL(result.violation->property << ": " << result.violation->what);
  }
}

TEST_CASE("backlogs: the sender always has an uncommitted write, a slow receiver reports its lag", "[sim]") {
  WorldOptions options = Stage::options(1, 2, 1);
  options.partitions = 1;
  Stage stage(options);
  stage.set(0, "first", "value");
  stage.world.run_for(Duration::seconds(5));
  stage.world.set_sync_time(0, Duration::millis(100));
  stage.world.set_sync_time(1, Duration::seconds(2));
  uint64_t behind_ms = 0;
  for (int i = 0; i < 300 && behind_ms == 0; ++i) {
    region::Request request;
    request.op = region::Op::set;
    request.key = std::to_string(i);
    stage.world.request(0, std::move(request), [](const region::Response*) {});
    stage.world.run_for(Duration::millis(20));
    for (const nlohmann::json status = stage.status(1); const auto& other : status["regions"])
      behind_ms += other.value("behind_ms", uint64_t{0});
  }
  CHECK(behind_ms > 0);
}

}  // namespace atolldb::sim
