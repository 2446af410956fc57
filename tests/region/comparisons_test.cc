#include "region/core/repair/comparisons.h"

#include <catch2/catch.hpp>

#include "crdt/deltas/difference.h"
#include "tests/region/coordinator_rig.h"
#include "tests/sim/planted.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;

TEST_CASE("comparisons: other rows under an equal clock, are reported until they are equal again",
          "[region]") {
  CoordinatorRig at;
  at.enter(at.dot, "k");
  const crdt::Replica& data = at.partition.data();
  const region::PartitionSum same{at.partition.id, crdt::hash_of_clock(data.clock()), data.digest().low};
  const region::Partitions none;
  region::Comparisons comparisons{at.node, at.node.work, at.node.journal, at.node.held, none};
  const auto hear = [&](uint64_t clock, uint64_t digest) {
    comparisons.on_sum(at.second, {at.partition.id, clock, digest}, at.partition);
    return at.node.held.differing.size();
  };
  CHECK(hear(same.clock, same.digest) == 0);
  CHECK(hear(same.clock + 1, same.digest + 1) == 0);  // it has other updates
  CHECK(hear(same.clock, same.digest + 1) == 1);
  CHECK(hear(same.clock, same.digest + 2) == 1);
  CHECK(hear(same.clock + 1, same.digest) == 1);
  CHECK(hear(same.clock, same.digest) == 0);
}

TEST_CASE("comparisons: a vote on a leaf, fewer than half win only if every replica has voted", "[region]") {
  const auto rival = [](const std::vector<uint64_t>& votes, size_t replicas) -> std::string {
    const auto found = region::find_rival(1, votes, replicas, 0);
    return found ? std::to_string(found->digest) + (found->tied ? ", tied" : "") : "none";
  };
  CHECK(rival({1, 1, 2}, 3) == "none");
  CHECK(rival({1, 2, 2}, 3) == "2");
  CHECK(rival({1, 2}, 3) == "none");
  CHECK(rival({1, 2, 2}, 6) == "none");
  CHECK(rival({1, 2, 2, 2, 2}, 6) == "2");
  CHECK(rival({1, 3, 2, 2}, 4) == "2");
  CHECK(rival({1, 1, 2, 2}, 4) == "2, tied");
}

TEST_CASE("comparisons: planted differences are reported and repaired, lag and cut links are not (G3)",
          "[region]") {
  const std::string name = GENERATE(from_range(sim::planted_runs()));
  INFO(name);
  CHECK(sim::run_planted(name, 1).value_or("") == "");
}
