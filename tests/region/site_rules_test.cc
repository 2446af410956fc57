#include <catch2/catch.hpp>

#include "region/core/healing/remedy.h"
#include "tests/region/world.h"
#include "tests/topology/small_topology.h"

namespace atolldb::region {
namespace {

Remedy remedy_without_first_node(const topology::Revision& now) {
  Findings found;
  for (const topology::Node& node : now.file.nodes) found.able[node.number] = {};
  found.able.erase(NodeNumber{1});
  found.overdue = {NodeNumber{1}};
  return find_remedy(now, found);
}

TEST_CASE("steward: a stretched cluster, never gives one site a quorum", "[region]") {
  using topology::testing::stretched_over;
  CHECK(remedy_without_first_node(stretched_over("abbcc", 3)).reason == "vital_site");
  CHECK(remedy_without_first_node(stretched_over("aabbbc", 5)).reason == "vital_site");
  CHECK(remedy_without_first_node(stretched_over("aabbc", 3)).next.has_value());
  CHECK(remedy_without_first_node(stretched_over("abcd", 3)).next.has_value());
}

TEST_CASE("steward: a fixed home with a spare node, replaces a failed replica", "[region]") {
  topology::Revision now(topology::testing::stretched_over("aaaabb", 3));
  now.out = {{NodeNumber{5}, true}, {NodeNumber{6}, true}};
  CHECK(remedy_without_first_node(now).next.has_value());
}

TEST_CASE("admission: unguarded writes in a stretched cluster, are refused", "[region]") {
  atolldb::testing::World world({.regions = 1, .by_slots = true, .stretched = true});
  world.start_all();
  REQUIRE(world.run_until([&] { return world.serving(); }));
  for (Request write : {Request{.op = Op::set, .key = "text", .value = "1"},
                        Request{.op = Op::hset, .key = "hash", .args = {"field", "1"}},
                        Request{.op = Op::del, .key = "text"}}) {
    CHECK_THAT(world.call(world.node(0, 0), write).message, Catch::Contains("unguarded write"));
    write.by_user = true;
    CHECK(world.call(world.node(0, 0), write).outcome == Outcome::done);
  }
}

TEST_CASE("memory: two empty disks in a stretched cluster, wait for the third site", "[region]") {
  atolldb::testing::World world({.regions = 1, .by_slots = true, .stretched = true});
  world.start_all();
  REQUIRE(world.run_until([&] { return world.serving(); }));
  const Request next_id{.op = Op::add, .key = "id", .amount = 1, .by_user = true};
  REQUIRE(world.call(world.node(0, 0), next_id).value == "1");
  world.run_for(Duration::seconds(3));
  for (const NodeNumber number : world.all()) world.kill(number);
  for (const NodeNumber number : {world.node(0, 0), world.node(0, 1)}) {
    world.wipe(number);
    world.start(number);
  }
  world.run_for(Duration::seconds(20));
  CHECK(world.call(world.node(0, 0), next_id).outcome == Outcome::rejected);
  world.start_all();
  REQUIRE(world.run_until([&] { return world.serving(); }));
  CHECK(world.call(world.node(0, 0), next_id).value == "2");
}

}  // namespace
}  // namespace atolldb::region
