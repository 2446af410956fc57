// Uncommitted updates, moves between sets and ring changes, in situations that random runs seldom reach.

#include <catch2/catch.hpp>
#include <string>

#include "tests/sim/commit/runs.h"
#include "tests/sim/commit/serial_order.h"
#include "tests/sim/commit_runs.h"
#include "tests/sim/count_runs.h"
#include "tests/sim/disaster_runs.h"
#include "tests/sim/move_runs.h"
#include "tests/sim/overload_runs.h"
#include "tests/sim/pipeline_runs.h"
#include "tests/sim/ring_runs.h"
#include "tests/sim/schedule_runs.h"
#include "tests/sim/shared_read_runs.h"

namespace atolldb::sim {

TEST_CASE("commits: an update has reached one replica, nothing relies on it (G4, G7)", "[sim]") {
  const std::string name = GENERATE(from_range(commit_runs()));
  const uint64_t seed = GENERATE(1, 2, 3);
  INFO(name << ", seed " << seed);
  CHECK(run_commit(name, seed).value_or("") == "");
}

TEST_CASE("overload: clients ask for too much, the region delivers in order and refuses the rest (G9)",
          "[sim]") {
  const std::string name = GENERATE(from_range(overload_runs()));
  INFO(name);
  CHECK(run_overload(name, 1).value_or("") == "");
}

TEST_CASE("key counts: two regions write and keys expire, each count equals a listing", "[sim]") {
  const uint64_t seed = GENERATE(1, 2, 3);
  INFO("seed " << seed);
  CHECK(run_key_counts(seed).value_or("") == "");
}

TEST_CASE("key counts: a region is dead, a large database leaves out its expired keys", "[sim]") {
  CHECK(run_key_counts_in_outage(1).value_or("") == "");
}

TEST_CASE("moves between sets: a member is held, it is taken once and never lost (hazard 128, G7)", "[sim]") {
  const std::string name = GENERATE(from_range(move_runs()));
  const uint64_t seed = GENERATE(1, 2, 3);
  INFO(name << ", seed " << seed);
  CHECK(run_move(name, seed).value_or("") == "");
}

TEST_CASE("two phases: a transaction stops between its steps, all groups commit or none does", "[sim]") {
  const std::string name = GENERATE(from_range(two_phase_runs()));
  const uint64_t seed = GENERATE(1, 2);
  INFO(name << ", seed " << seed);
  CHECK(run_two_phases(name, seed).value_or("") == "");
}

TEST_CASE("two phases: an inquiry passes the waiting request of a rival", "[sim]") {
  CHECK(run_two_phases("two phases: rivals", 202).value_or("") == "");
}

TEST_CASE("serial order: a reader follows a writer of two lists, only a whole view is accepted", "[sim]") {
  using region::Outcome;
  const auto accepts = [](Outcome outcome, std::vector<Bytes> first, std::vector<Bytes> second) {
    const std::vector<ListTransaction> history{{"w", Instant{1}, Instant{2}, outcome, {"a", "b"}},
                                               {"r",
                                                Instant{3},
                                                Instant{4},
                                                Outcome::done,
                                                {},
                                                {{"a", std::move(first)}, {"b", std::move(second)}}}};
    return !find_anomaly(history);
  };
  CHECK(accepts(Outcome::done, {"w"}, {"w"}));
  CHECK(accepts(Outcome::unknown, {}, {}));
  CHECK_FALSE(accepts(Outcome::done, {}, {}));
  CHECK_FALSE(accepts(Outcome::unknown, {"w"}, {}));
  CHECK_FALSE(accepts(Outcome::rejected, {"w"}, {"w"}));
  CHECK_FALSE(accepts(Outcome::done, {"w", "w"}, {"w"}));
}

TEST_CASE("requests on several keys: they are isolated, and all of them end (G15)", "[sim]") {
  const std::string name = GENERATE(from_range(schedule_runs()));
  const uint64_t seed = GENERATE(1, 2);
  INFO(name << ", seed " << seed);
  CHECK(run_schedule(name, seed).value_or("") == "");
}

TEST_CASE("pipelines: an earlier write is delayed or lost, no dependent command overtakes it", "[sim]") {
  const std::string name = GENERATE(from_range(pipeline_runs()));
  const uint64_t seed = GENERATE(1, 2, 3);
  INFO(name << ", seed " << seed);
  CHECK(run_pipeline(name, seed).value_or("") == "");
}

TEST_CASE("shared reads: keys are busy or nodes fail, replies are linearizable and in order", "[sim]") {
  const std::string name = GENERATE(from_range(shared_read_runs()));
  const uint64_t seed = GENERATE(1, 2, 3, 4);
  INFO(name << ", seed " << seed);
  CHECK(run_shared_reads(name, seed).value_or("") == "");
}

TEST_CASE("ring changes: each condition holds in the situation that needs it (hazard 14, G1, G4)", "[sim]") {
  const std::string name = GENERATE(from_range(ring_runs()));
  const uint64_t seed = GENERATE(1, 2, 3);
  INFO(name << ", seed " << seed);
  CHECK(run_ring(name, seed).value_or("") == "");
}

TEST_CASE("disasters: a loss is reported, and the survivors serve again (G4, G12)", "[sim]") {
  const std::string name = GENERATE(from_range(disaster_runs()));
  INFO(name);
  CHECK(run_disaster(name, 1).value_or("") == "");
}

}  // namespace atolldb::sim
