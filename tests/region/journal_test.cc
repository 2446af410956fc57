// Values that are overwritten unseen, while their overwriter is on its way (hazard 69).

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "region/core/formats/message.h"
#include "tests/region/conditional.h"
#include "tests/region/frames.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::ask;
using atolldb::testing::coordinates;
using atolldb::testing::has;
using atolldb::testing::kAp;
using atolldb::testing::kEu;
using atolldb::testing::kUs;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Op;
using region::Outcome;

namespace {
WorldOptions regions(uint32_t count) {
  WorldOptions options;
  options.regions = count;
  options.partitions = 1;
  return options;
}

// The key "k" has two values, of eu and us, and a read shows one of them. Who coordinates it in eu.
NodeNumber begin_with_two_values(World& world) {
  atolldb::testing::start(world);
  world.run_for(Duration::seconds(5));
  world.cut_regions(kEu, kUs);
  const NodeNumber at = coordinates(world, world.node(0, 0));
  REQUIRE(world.set(at, "k", "of eu").outcome == Outcome::done);
  REQUIRE(world.set(world.node(1, 0), "k", "of us").outcome == Outcome::done);
  world.heal();
  atolldb::testing::require_converged(world);
  return at;
}

// Of a value of "k": as a sibling, or in the conflict journal.
size_t times_kept(World& world, NodeNumber at, const Bytes& value) {
  const auto key = nlohmann::json::parse(world.call(at, ask(Op::inspect, "k")).value);
  UNSCOPED_INFO(key.dump());
  size_t found = 0;
  for (const char* where : {"siblings", "journal"})
    for (const auto& one : key[where]) found += one["value"] == value;
  return found;
}
}  // namespace

TEST_CASE(
    "journal: an update overtakes the one before it, whose coordinator burns down, no value is lost"
    " (hazard 69)",
    "[region][hazard69]") {
  World world(regions(2));
  const NodeNumber at = begin_with_two_values(world);
  const Bytes hidden = world.get(at, "k").value == "of eu" ? "of us" : "of eu";

  world.loses = [at](NodeNumber from, NodeNumber, BytesView frame) {
    return from == at && has(frame, region::MessageType::append);
  };
  const uint64_t first = world.send(at, ask(Op::set, "k", "1"));
  world.run_for(Duration::millis(50));
  world.loses = [](NodeNumber, NodeNumber, BytesView frame) {  // or the first one would come at once
    return has(frame, region::MessageType::send_again);
  };
  (void)world.send(at, ask(Op::set, "k", "2"));
  world.run_for(Duration::millis(50));
  CHECK_FALSE(world.response(first));
  world.kill(at);
  world.wipe(at);
  world.start(at);
  atolldb::testing::require_converged(world);

  CHECK(times_kept(world, at, hidden) == 1);
}

// Replicas that lack the update before it would acknowledge it, and could not carry it out.
TEST_CASE("journal: a conditional write behind such an update, outlives its coordinator",
          "[region][hazard69]") {
  World world(regions(2));
  const NodeNumber at = begin_with_two_values(world);
  world.loses = [at](NodeNumber from, NodeNumber, BytesView frame) {
    return from == at && has(frame, region::MessageType::append);
  };
  (void)world.send(at, ask(Op::set, "k", "1"));
  world.run_for(Duration::millis(50));
  world.loses = {};
  region::Request second = atolldb::testing::set_if(region::Condition::present, "k", "2");
  second.deadline_ms = 20'000;
  REQUIRE(world.call(at, second).outcome == Outcome::done);
  world.kill(at);
  const NodeNumber other = at == world.node(0, 0) ? world.node(0, 1) : world.node(0, 0);
  CHECK(world.run_until([&] { return world.get(other, "k").value == "2"; }));
}

// What eu writes over an update of us goes to ap, whose link to us is cut.
TEST_CASE("journal: it comes from a region that a third one does not reach, nobody waits for it",
          "[region][hazard69]") {
  World world(regions(3));
  const NodeNumber at = begin_with_two_values(world);
  world.cut_regions(kUs, kAp);
  world.loses = [at](NodeNumber, NodeNumber to, BytesView frame) {
    return to == at && has(frame, region::MessageType::ack);
  };
  REQUIRE(world.set(world.node(1, 0), "k", "1").outcome == Outcome::done);
  REQUIRE(world.run_until([&] { return world.get(at, "k").outcome != Outcome::done; }));  // it has entered
  (void)world.send(at, ask(Op::set, "k", "2"));
  world.run_for(Duration::millis(10));
  world.loses = {};
  CHECK(world.run_until([&] { return world.get(world.node(2, 0), "k").value == "2"; }));
}

// Between regions, too: what is settled in eu goes with eu's disks (hazard 77).
TEST_CASE(
    "journal: another region gets the second update alone, and the first region burns down, no value is lost"
    " (hazard 77)",
    "[region][hazard77]") {
  World world(regions(2));
  const NodeNumber at = begin_with_two_values(world);
  const NodeNumber far = world.node(1, 0);
  const Bytes hidden = world.get(at, "k").value == "of eu" ? "of us" : "of eu";

  const auto in = [&world](uint32_t region, NodeNumber node) {
    for (uint32_t i = 0; i < 3; ++i)
      if (world.node(region, i) == node) return true;
    return false;
  };
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView) { return in(0, from) && in(1, to); };
  REQUIRE(world.set(at, "k", "1").outcome == Outcome::done);
  world.run_for(Duration::millis(50));
  world.loses = {};
  REQUIRE(world.set(at, "k", "2").outcome == Outcome::done);
  world.run_for(Duration::millis(500));
  for (uint32_t i = 0; i < 3; ++i) world.kill(world.node(0, i));
  for (uint32_t i = 0; i < 3; ++i) world.wipe(world.node(0, i));

  CHECK(times_kept(world, far, hidden) == 1);
}

// The same where the coordinator knows of the first update by an exchange alone: it has lost its disk since.
TEST_CASE(
    "journal: a coordinator that has got the partition by an exchange, names what others may lack"
    " (hazard 77)",
    "[region][hazard77]") {
  World world(regions(2));
  const NodeNumber at = begin_with_two_values(world);
  const NodeNumber far = world.node(1, 0);
  const Bytes hidden = world.get(at, "k").value == "of eu" ? "of us" : "of eu";
  const auto leaves = [&](NodeNumber from, NodeNumber to) {
    return world.topology().find(from)->region == kEu && world.topology().find(to)->region == kUs;
  };
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView) { return leaves(from, to); };
  REQUIRE(world.set(at, "k", "1").outcome == Outcome::done);
  world.kill(at);
  world.wipe(at);
  world.start(at);
  REQUIRE(world.run_until([&] { return world.serving() && coordinates(world, at) == at; }));
  const bool restarts = GENERATE(false, true);
  if (restarts) {
    world.kill(at);
    world.start(at);
    REQUIRE(world.run_until([&] { return world.serving() && coordinates(world, at) == at; }));
  }
  // Deltas leave, and no exchange.
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    return leaves(from, to) && has(frame, region::MessageType::chunk);
  };
  REQUIRE(world.set(at, "k", "2").outcome == Outcome::done);
  world.run_for(Duration::seconds(3));
  for (uint32_t i = 0; i < 3; ++i) world.kill(world.node(0, i));
  CHECK(times_kept(world, far, hidden) == 1);
}

// Nobody tells the coordinator that a frame was lost but who misses what was in it.
TEST_CASE("journal: the frame with such an update is lost, the next one is acknowledged soon (hazard 78)",
          "[region]") {
  World world(regions(2));
  const NodeNumber at = begin_with_two_values(world);
  world.loses = [at](NodeNumber from, NodeNumber, BytesView frame) {
    return from == at && has(frame, region::MessageType::append);
  };
  const uint64_t first = world.send(at, ask(Op::set, "k", "1"));
  world.run_for(Duration::millis(50));
  world.loses = {};
  const uint64_t second = world.send(at, ask(Op::set, "k", "2"));
  CHECK(world.run_until([&] { return world.response(first) && world.response(second); },
                        Duration::millis(300)));
}
