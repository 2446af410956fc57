// Failed nodes are replaced soon, nodes that are merely slow are not, and large updates hold up nobody.

#include <catch2/catch.hpp>
#include <string>

#include "tests/sim/failover_runs.h"
#include "tests/sim/wait_runs.h"

namespace atolldb::sim {

TEST_CASE("failovers: scripted stalls, cuts and large updates, each ends in time and shows no part (G7)",
          "[sim]") {
  const std::string name = GENERATE(from_range(failover_runs()));
  INFO(name);
  CHECK(run_failover(name, 1).value_or("") == "");
}

TEST_CASE("failovers: a region of five nodes, nodes without a replica follow as quickly", "[sim]") {
  CHECK(run_failover("failover: frozen", 2).value_or("") == "");
  CHECK(run_failover("failover: cut off", 2).value_or("") == "");
}

TEST_CASE("failovers: a node returns far behind with other timings, it deposes nobody", "[sim]") {
  const uint64_t seed = GENERATE(range(uint64_t{20}, uint64_t{26}));
  INFO("seed " << seed);
  CHECK(run_failover("failover: far behind", seed).value_or("") == "");
}

TEST_CASE("failovers: pipelines under random faults, each request gets its true reply once (G7)", "[sim]") {
  const uint64_t seed = GENERATE(range(uint64_t{2}, uint64_t{16}));
  INFO("seed " << seed);
  CHECK(run_failover("failover: pipelines", seed).value_or("") == "");
}

TEST_CASE("failovers: distant sites in other layouts, connected sites are served in order (G7)", "[sim]") {
  const uint64_t seed = GENERATE(range(uint64_t{2}, uint64_t{6}));
  INFO("seed " << seed);
  CHECK(run_failover("failover: sites", seed).value_or("") == "");
}

TEST_CASE("failovers: a site with two replicas returns, it deposes nobody", "[sim]") {
  CHECK(run_failover("failover: sites, home", 2).value_or("") == "");
  CHECK(run_failover("failover: sites, home", 7).value_or("") == "");
}

TEST_CASE("waits: cuts, failovers and lost regions, no write is acknowledged too early (G16)", "[sim]") {
  const std::string name = GENERATE(from_range(wait_runs()));
  INFO(name);
  CHECK(run_wait(name, 1).value_or("") == "");
}

TEST_CASE("waits: a region is destroyed under 500 seeds, no acknowledged write is lost (G16)",
          "[.failover-seeds]") {
  const uint64_t seed = GENERATE(range(uint64_t{2}, uint64_t{502}));
  INFO("seed " << seed);
  CHECK(run_wait("wait: destroyed", seed).value_or("") == "");
}

TEST_CASE("failovers: pipelines under 1,000 seeds, each request gets its true reply once",
          "[.failover-seeds]") {
  const uint64_t seed = GENERATE(range(uint64_t{16}, uint64_t{1'001}));
  INFO("seed " << seed);
  CHECK(run_failover("failover: pipelines", seed).value_or("") == "");
}

TEST_CASE("failovers: the scripted runs with other timings, all hold", "[.failover-seeds]") {
  const std::string name = GENERATE(from_range(failover_runs()));
  for (uint64_t seed = 2; seed <= 20; ++seed) {
    INFO(name << ", seed " << seed);
    CHECK(run_failover(name, seed).value_or("") == "");
  }
}

}  // namespace atolldb::sim
