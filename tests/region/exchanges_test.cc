// Complete exchanges between regions, and what may still be lost in the one that tells it.

#include <algorithm>
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "region/core/formats/message.h"
#include "tests/region/frames.h"
#include "tests/region/serving.h"
#include "tests/region/world.h"

using namespace atolldb;
using atolldb::testing::has;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::MessageType;
using region::Op;
using region::Outcome;
using region::Request;

namespace {
// us has missed more than eu keeps for it, and is cut off still.
struct LongCut {
  explicit LongCut(size_t memtable_bytes = 16u << 10, uint32_t nodes = 3)
      : world(options(memtable_bytes, nodes)) {
    start(world);
    Request route;
    route.op = Op::route;
    route.key = "sum";
    const auto at = world.call(world.node(0, 0), std::move(route));
    coordinator = at.coordinator;
    add.op = Op::add;
    add.key = "sum";
    add.amount = 1;
    add.id = region::RequestId{atolldb::testing::kEu, at.epoch, at.stamp_ms, 1};
    require_converged(world);
    world.cut_regions(atolldb::testing::kEu, atolldb::testing::kUs);
    for (int i = 0; i < 600; ++i)
      REQUIRE(world.set(coordinator, "k" + std::to_string(i), Bytes(1'000, 'a')).outcome == Outcome::done);
    world.run_for(Duration::seconds(5));
  }
  // The coordinator in eu has an increment that its followers do not hear of, and tells us everything.
  void tell_too_soon() {
    world.loses = [this](NodeNumber from, NodeNumber to, BytesView frame) {
      pulls += to == coordinator && has(frame, MessageType::pull) ? 1 : 0;
      const bool near = world.topology().find(from)->region == world.topology().find(to)->region;
      return near && from == coordinator && has(frame, MessageType::append);
    };
    (void)world.send(coordinator, add);
    world.run_for(Duration::millis(10));
    world.heal();
  }
  static WorldOptions options(size_t memtable_bytes, uint32_t nodes) {
    WorldOptions options;
    options.nodes = options.n = nodes;
    options.r = options.w = nodes / 2 + 1;
    options.regions = 2;
    options.partitions = 1;
    options.memtable_bytes = memtable_bytes;
    options.log_bytes_max = 64u << 10;
    return options;
  }

  World world;
  NodeNumber coordinator{};
  Request add;
  uint64_t pulls = 0;
};
}  // namespace

TEST_CASE("lag: what the outbox has lost counts as long as a region lacks it, also after a restart",
          "[region][wan]") {
  LongCut cut;
  World& world = cut.world;
  const auto lag = [&] {
    Request status;
    status.op = Op::status;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < 3; ++i)
      sum += nlohmann::json::parse(
                 world.call(world.node(0, i), Request(status)).value)["regions"]["r1"]["lag_entries"]
                 .get<uint64_t>();
    return sum;
  };
  CHECK(lag() == 600);
  world.kill(cut.coordinator);
  world.start(cut.coordinator);
  world.run_for(Duration::seconds(5));
  CHECK(lag() == 600);
  world.heal();
  require_converged(world);
  world.run_for(Duration::seconds(10));  // they say so with the next marker
  CHECK(lag() == 0);
}

// The increment is lost with its only disk, and its client was told that nobody knows.
TEST_CASE("exchange: another region is told what is lost then, it does not keep it alone (hazard 74)",
          "[region][wan]") {
  LongCut told;
  told.tell_too_soon();
  World& world = told.world;
  world.run_for(Duration::seconds(20));
  CHECK(told.pulls > 0);
  world.kill(told.coordinator);
  world.wipe(told.coordinator);
  world.loses = {};
  world.start(told.coordinator);
  require_converged(world);
  for (const NodeNumber node : world.all()) {
    CHECK_FALSE(world.get(node, "sum").found);
    CHECK(world.get(node, "k1").found);
  }
}

TEST_CASE("exchange: what was told settles late, the other region has it then (hazard 74)", "[region][wan]") {
  LongCut told;
  told.tell_too_soon();
  World& world = told.world;
  world.run_for(Duration::seconds(20));
  CHECK_FALSE(world.get(world.node(1, 0), "k1").found);
  world.loses = {};
  require_converged(world);
  for (const NodeNumber node : world.all()) {
    CHECK(world.get(node, "sum").value == "1");
    CHECK(world.get(node, "k1").found);
  }
}

// What us has written waits in eu for a second replica. It was settled at home.
TEST_CASE("exchange: one replica is left of three, what is settled leaves all the same", "[region][wan]") {
  LongCut cut;
  World& world = cut.world;
  REQUIRE(world.set(world.node(1, 0), "from us", "v").outcome == Outcome::done);
  for (uint32_t i = 0; i < 3; ++i)
    if (world.node(0, i) != cut.coordinator) world.kill(world.node(0, i));
  world.loses = [](NodeNumber, NodeNumber, BytesView frame) { return has(frame, MessageType::pull); };
  world.heal();
  world.run_for(Duration::seconds(5));
  REQUIRE(world.get(cut.coordinator, "from us").outcome != Outcome::done);  // it is there, and not settled
  world.loses = {};
  CHECK(world.run_until([&] { return world.get(world.node(1, 0), "k1").found; }, Duration::seconds(20)));
  for (uint32_t i = 0; i < 3; ++i)
    if (world.node(0, i) != cut.coordinator) world.start(world.node(0, i));
  require_converged(world);
}

// Another node has taken the partition over meanwhile, and the region that told it is gone: nobody else has
// any of it.
TEST_CASE(
    "exchange: a coordinator hands over before it has everything, what it gets is not kept alone (hazard 80)",
    "[region][wan]") {
  LongCut cut;
  World& world = cut.world;
  Request route;
  route.op = Op::route;
  route.key = "sum";
  const auto coordinator = [&](NodeNumber asked) { return world.call(asked, route).coordinator; };
  const NodeNumber preferred = coordinator(world.node(1, 0));
  world.kill(preferred);
  const NodeNumber other = world.node(1, preferred == world.node(1, 0) ? 1 : 0);
  REQUIRE(world.run_until([&] { return coordinator(other) != preferred && raw(coordinator(other)) != 0; }));
  const NodeNumber stands_in = coordinator(other);
  bool told = false;
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    if (world.topology().find(from)->region == world.topology().find(to)->region) return false;
    return to == stands_in || from == stands_in ? !told && has(frame, MessageType::chunk) : true;
  };
  world.heal();
  world.run_for(Duration::seconds(2));
  world.start(preferred);
  REQUIRE(world.run_until([&] { return coordinator(other) == preferred; }));
  world.run_for(Duration::seconds(1));  // it has heard what the other one has
  told = true;
  const auto has_all = [&](NodeNumber node) {
    return nlohmann::json::parse(world.report(node, Op::status))["exchanging"] == false;
  };
  REQUIRE(world.run_until([&] { return has_all(stands_in); }));
  for (uint32_t i = 0; i < 3; ++i) world.kill(world.node(0, i));
  CHECK(world.run_until([&] { return world.get(world.node(1, 0), "k1").found; }));
  require_converged(world);
}

// Of a busy partition something is always unsettled.
TEST_CASE("exchange: replicas offer what is unsettled, a coordinator that has it fetches nothing",
          "[region]") {
  World world(atolldb::testing::one_region(1));
  start(world);
  int offers = 0, pulls = 0;
  world.loses = [&](NodeNumber, NodeNumber, BytesView frame) {
    offers += has(frame, MessageType::offer) ? 1 : 0;
    pulls += has(frame, MessageType::pull) ? 1 : 0;
    return false;
  };
  for (int i = 0; i < 12'000; ++i) {
    Request request;
    request.op = Op::set;
    request.key = "k" + std::to_string(i % 100);
    request.value = "v";
    (void)world.send(world.node(0, 0), std::move(request));
    world.run_for(Duration::micros(500));
  }
  CHECK(offers > 0);
  CHECK(pulls == 0);
}

// Hazard 84. What such a read shows is in no clock, and nobody else has it.
TEST_CASE(
    "exchange: half of it is merged when a verdict lets reads go on, they see nothing of it yet (hazard 84)",
    "[region][wan]") {
  LongCut cut(16u << 20);
  World& world = cut.world;
  const Placement& placement = world.topology().placement;
  for (int i = 600; i < 2'600; ++i)  // more than is merged in one turn
    REQUIRE(world.set(cut.coordinator, "k" + std::to_string(i), Bytes(1'000, 'a')).outcome == Outcome::done);
  Bytes key = "k0";  // merged first
  for (int i = 1; i < 600; ++i)
    if (const Bytes other = "k" + std::to_string(i); placement.place(other).hash < placement.place(key).hash)
      key = other;
  const auto request = [&](Op op) {
    Request out;
    out.op = op;
    out.key = key;
    out.deadline_ms = 60'000;
    return out;
  };
  const NodeNumber us = world.call(world.node(1, 0), request(Op::route)).coordinator;
  const auto is_from_eu = [](const Bytes& value) { return value.find("aaa") != Bytes::npos; };
  const auto has_eus = [&](NodeNumber node) {
    return is_from_eu(world.call(node, request(Op::inspect)).value);
  };
  std::vector<std::pair<NodeNumber, Bytes>> held_back;
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    if (to != us || !has(frame, MessageType::ack)) return false;
    held_back.emplace_back(from, frame);
    return true;
  };
  Request write = request(Op::set);
  write.condition = region::Condition::absent;
  write.value = "from us";
  const uint64_t written = world.send(us, std::move(write));
  const uint64_t read = world.send(us, request(Op::siblings));
  world.heal();
  REQUIRE(world.run_until([&] { return has_eus(us); }, Duration::seconds(60)));
  REQUIRE_FALSE(world.response(written).has_value());
  world.loses = {};
  for (auto& [from, frame] : held_back) world.send_late(from, us, std::move(frame));
  REQUIRE(world.run_until([&] { return world.response(read).has_value(); }, Duration::seconds(60)));
  INFO(world.response(read)->message);
  REQUIRE(world.response(read)->outcome == Outcome::done);
  if (std::ranges::any_of(world.response(read)->values, is_from_eu))
    CHECK((has_eus(world.node(1, 0)) + has_eus(world.node(1, 1)) + has_eus(world.node(1, 2)) >= 2));
  require_converged(world);
}

// Hazard 88. Its coordinator has to hear when the rest is merged: it answers nobody from what it does not
// know to be on its own disk.
TEST_CASE(
    "exchange: a region's only node restarts while it merges one, it serves the partition afterwards"
    " (hazard 88)",
    "[region][wan]") {
  LongCut cut(16u << 20, 1);
  World& world = cut.world;
  const NodeNumber us = world.node(1, 0);
  for (int i = 600; i < 3'100; ++i)  // a second's work
    REQUIRE(world.set(cut.coordinator, "k" + std::to_string(i), Bytes(20'000, 'a')).outcome == Outcome::done);
  world.heal();
  Request look;
  look.op = Op::inspect;
  look.key = "k0";
  for (int i = 1; i < 600; ++i)  // merged first
    if (const Bytes other = "k" + std::to_string(i);
        world.topology().placement.place(other).hash < world.topology().placement.place(look.key).hash)
      look.key = other;
  REQUIRE(world.run_until([&] { return world.call(us, look).value.find("aaa") != Bytes::npos; },
                          Duration::seconds(60)));
  world.kill(us, false);
  world.start(us);
  REQUIRE(world.run_until([&] { return world.get(us, "k0").found; }, Duration::seconds(20)));
  require_converged(world);
}

// Hazard 89. Another region knows what was counted, and not under which request id.
TEST_CASE(
    "exchange: it brings an increment of this region, that does not count again when it is retried"
    " (hazard 89)",
    "[region][wan]") {
  World world(LongCut::options(16u << 10, 3));
  start(world);
  world.run_for(Duration::seconds(5));
  const NodeNumber eu = world.node(0, 0);
  const auto request = [](Op op) {
    Request out;
    out.op = op;
    out.key = "sum";
    return out;
  };
  const NodeNumber alone = world.call(world.node(1, 0), request(Op::route)).coordinator;
  std::vector<NodeNumber> others;
  for (uint32_t i = 0; i < 3; ++i)
    if (world.node(1, i) != alone) others.push_back(world.node(1, i));
  const auto isolate = [&] {
    for (const NodeNumber other : others) world.cut(alone, other);
  };
  isolate();
  region::Response at;
  REQUIRE(world.run_until([&] {
    at = world.call(others[0], request(Op::route));
    return raw(at.coordinator) != 0 && at.coordinator != alone && at.epoch.node == at.coordinator;
  }));
  Request add = request(Op::add);
  add.amount = 1;
  add.id = region::RequestId{atolldb::testing::kUs, at.epoch, at.stamp_ms, 1};
  REQUIRE(world.call(at.coordinator, add).outcome == Outcome::done);  // and the answer is lost
  REQUIRE(world.run_until([&] { return world.get(eu, "sum").value == "1"; }));

  world.cut_regions(atolldb::testing::kEu, atolldb::testing::kUs);
  for (int i = 0; i < 600; ++i)
    REQUIRE(world.set(eu, "k" + std::to_string(i), Bytes(1'000, 'a')).outcome == Outcome::done);
  world.run_for(Duration::seconds(5));
  world.heal();
  isolate();
  for (uint32_t i = 0; i < 3; ++i)
    for (const NodeNumber other : others) world.cut(world.node(0, i), other);
  Request look = request(Op::inspect);
  look.key = "k1";
  REQUIRE(world.run_until([&] { return world.call(alone, look).value.find("aaa") != Bytes::npos; },
                          Duration::seconds(60)));
  world.heal();
  world.cut_regions(atolldb::testing::kEu, atolldb::testing::kUs);
  REQUIRE(world.run_until([&] { return world.call(others[0], request(Op::route)).coordinator == alone; },
                          Duration::seconds(60)));
  world.run_for(Duration::seconds(1));
  add.attempt = 2;
  const auto again = world.call(alone, add);
  CHECK(again.outcome != Outcome::rejected);
  CHECK(world.get(alone, "sum").value == "1");
}
