// What a region that has lost its disks takes from another region while updates are unsettled there
// (docs/internals/replication.md, rule 16).

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "region/core/formats/message.h"
#include "tests/region/conditional.h"
#include "tests/region/frames.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::ask;
using atolldb::testing::has;
using atolldb::testing::World;
using region::MessageType;
using region::Op;
using region::Outcome;

namespace {

void replace_disk(World& world, NodeNumber node) {
  world.kill(node);
  world.wipe(node);
  world.start(node);
}

bool has_vote(World& world, NodeNumber node) {
  return nlohmann::json::parse(world.report(node, Op::status))["standing"] == "vote";
}

// Has the coordinator log an increment of "sum" with a request id, and returns the request.
region::Request begin_increment(World& world, NodeNumber coordinator) {
  const auto route = world.call(coordinator, ask(Op::route, "sum"));
  region::Request add = ask(Op::add, "sum");
  add.amount = 1;
  add.id = region::RequestId{world.topology().find(coordinator)->region, route.epoch, route.stamp_ms, 1};
  (void)world.send(coordinator, add);
  world.run_for(Duration::millis(20));
  return add;
}

}  // namespace

// With W = N a node takes over alone. If it then loses its disk, no replica knows of its epoch.
TEST_CASE(
    "regaining: an increment is unsettled in the other region and is retried there, it counts once (G4)",
    "[region][wan][G4]") {
  World world({.regions = 2, .nodes = 2, .n = 2, .r = 1, .w = 2, .partitions = 1});
  start(world);
  world.run_for(Duration::seconds(5));
  require_converged(world);
  const NodeNumber alone = testing::coordinates(world, world.node(0, 0));
  const NodeNumber follower = testing::other_than(world, {alone});
  world.kill(alone, false);
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    return from == alone && to == follower &&
           (has(frame, MessageType::prepare) || has(frame, MessageType::append) ||
            has(frame, MessageType::raise) || has(frame, MessageType::progress));
  };
  world.start(alone);
  REQUIRE(world.run_until([&] { return testing::coordinates(world, alone) == alone; }));
  world.run_for(Duration::seconds(10));
  region::Request add = begin_increment(world, alone);

  for (uint32_t i = 0; i < 2; ++i) replace_disk(world, world.node(1, i));
  world.run_for(Duration::seconds(1));
  REQUIRE(
      world.run_until([&] { return has_vote(world, world.node(1, 0)) && has_vote(world, world.node(1, 1)); },
                      Duration::seconds(60)));
  world.cut_regions(testing::kEu, testing::kUs);
  world.loses = {};
  replace_disk(world, alone);
  world.run_for(Duration::seconds(20));
  add.attempt = 2;
  const bool counted = world.call(alone, add).outcome == Outcome::done;
  world.heal();
  require_converged(world);
  for (const NodeNumber node : world.all()) CHECK(world.get(node, "sum").value == (counted ? "1" : ""));
}

TEST_CASE("regaining: two regions have lost W disks and hold unsettled updates, neither waits for the other",
          "[region][wan]") {
  World world({.regions = 2, .partitions = 1});
  start(world);
  world.run_for(Duration::seconds(5));
  require_converged(world);
  const std::vector survivors{testing::coordinates(world, world.node(0, 0)),
                              testing::coordinates(world, world.node(1, 0))};
  world.loses = [](NodeNumber, NodeNumber, BytesView frame) { return has(frame, MessageType::append); };
  for (const NodeNumber node : survivors) begin_increment(world, node);
  for (const NodeNumber node : world.all())
    if (std::ranges::count(survivors, node) == 0) replace_disk(world, node);
  world.loses = {};
  require_converged(world);
  for (const NodeNumber node : world.all()) CHECK(world.get(node, "sum").value == "2");
}

// Each region's recovery would wait for the other region to commit, which needs that region's recovery.
TEST_CASE("regaining: with W = N one disk is left, the others recover without another region",
          "[region][wan]") {
  World world({.regions = 2, .n = 3, .r = 1, .w = 3, .partitions = 1});
  start(world);
  REQUIRE(world.set(world.node(0, 0), "k", "v").outcome == Outcome::done);
  require_converged(world);
  world.cut_regions(testing::kEu, testing::kUs);
  for (const uint32_t i : {0, 1}) replace_disk(world, world.node(0, i));
  world.run_for(Duration::seconds(1));
  REQUIRE(world.run_until(
      [&] { return has_vote(world, world.node(0, 0)) && has_vote(world, world.node(0, 1)); }));
  CHECK(world.get(world.node(0, 0), "k").value == "v");
}

TEST_CASE("regaining: two of three nodes start after another region has data, they serve that data",
          "[region][wan]") {
  World world({.regions = 2, .partitions = 2});
  for (const uint32_t i : {0, 1, 2}) world.start(world.node(0, i));
  world.run_for(Duration::seconds(10));
  REQUIRE(world.set(world.node(0, 0), "k", "v").outcome == Outcome::done);
  for (const uint32_t i : {0, 1}) world.start(world.node(1, i));
  world.run_for(Duration::seconds(1));
  REQUIRE(world.run_until(
      [&] { return has_vote(world, world.node(1, 0)) && has_vote(world, world.node(1, 1)); }));
  CHECK(world.get(world.node(1, 0), "k").value == "v");
  world.start(world.node(1, 2));
  require_converged(world);
}

TEST_CASE(
    "regaining: with W = N all disks are lost, a sync with a replica that was still empty does not count",
    "[region][wan][G1]") {
  World world({.regions = 2, .n = 3, .r = 1, .w = 3, .partitions = 1});
  start(world);
  REQUIRE(world.set(world.node(0, 0), "k", "v").outcome == Outcome::done);
  require_converged(world);
  const NodeNumber slow = world.node(0, 0);
  bool one_fetches = false;
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    const bool is_far = world.topology().find(from)->region == testing::kUs;
    return is_far && has(frame, MessageType::chunk) && !(one_fetches && to == world.node(0, 1));
  };
  for (const uint32_t i : {0, 1, 2}) replace_disk(world, world.node(0, i));
  world.run_for(Duration::seconds(20));
  one_fetches = true;
  REQUIRE(world.run_until([&] { return has_vote(world, slow); }, Duration::seconds(60)));
  CHECK(world.rows_stored(slow) > 0);
}

// The third node would start as a voter without data, and could be elected by its own promise.
TEST_CASE("regaining: fewer than W nodes of a new region have started, they do not vote", "[region][wan]") {
  World world({.regions = 2, .n = 3, .r = 1, .w = 3, .partitions = 1});
  for (const uint32_t i : {0, 1, 2}) world.start(world.node(0, i));
  world.run_for(Duration::seconds(10));
  REQUIRE(world.set(world.node(0, 0), "k", "v").outcome == Outcome::done);
  for (const uint32_t i : {0, 1}) world.start(world.node(1, i));
  world.run_for(Duration::seconds(15));
  CHECK_FALSE(has_vote(world, world.node(1, 0)));
  world.start(world.node(1, 2));
  REQUIRE(world.run_until([&] { return has_vote(world, world.node(1, 2)); }));
  CHECK(world.rows_stored(world.node(1, 2)) > 0);
}
