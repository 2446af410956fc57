// Conditional writes that wait for their replicas longer than the log keeps them
// (docs/internals/replication.md, rule 12).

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
using atolldb::testing::one_region;
using atolldb::testing::other_than;
using atolldb::testing::set_if;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Condition;
using region::Op;
using region::Outcome;
using region::Request;

namespace {
// Conditional writes of new keys, in less time than it takes to notice that a replica has gone.
void write_many(World& world, NodeNumber to, int count, size_t bytes) {
  for (int i = 0; i < count; ++i) {
    Request request = set_if(Condition::absent, "n" + std::to_string(i), Bytes(bytes, 'v'));
    request.deadline_ms = 500;
    (void)world.send(to, std::move(request));
    world.run_for(Duration::micros(1'000'000 / count));
  }
}

int log_syncs_of(World& world, NodeNumber node) {
  return nlohmann::json::parse(world.report(node, Op::status))["syncs"].get<int>();
}

WorldOptions short_logs(uint32_t nodes) {
  WorldOptions options = one_region(1);
  options.nodes = options.n = nodes;
  options.w = 2;
  options.r = nodes - 1;
  options.memtable_bytes = 64u << 10;
  options.log_bytes_max = 256u << 10;
  return options;
}
}  // namespace

TEST_CASE(
    "verdict: the outbox has lost a conditional write while a replica was away, it is settled all the same"
    " (hazard 65)",
    "[region]") {
  World world(short_logs(2));
  start(world);
  const NodeNumber here = coordinates(world, world.node(0, 0));
  const NodeNumber away = other_than(world, {here});
  world.kill(away);
  Request request = set_if(Condition::absent, "k", "v");
  (void)world.send(here, std::move(request));
  for (int i = 0; i < 400; ++i) {
    (void)world.send(here, ask(Op::set, "other" + std::to_string(i), Bytes(2'000, 'v')));
    world.run_for(Duration::millis(20));
  }
  world.start(away);
  REQUIRE(world.run_until([&] { return world.converged(); }, Duration::seconds(60)));
  CHECK(world.get(here, "k").value == "v");
}

TEST_CASE(
    "verdict: a replica alone has more conditional writes than its log, it can be taken over (hazard 67)",
    "[region][hazard67]") {
  const bool large = GENERATE(false, true);  // more than promises and exchanges take at once
  WorldOptions options = short_logs(3);
  if (large) options.memtable_bytes = options.log_bytes_max = 64u << 20;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(5));
  const NodeNumber first = coordinates(world, world.node(0, 0));
  REQUIRE(world.set(first, "x", "1").outcome == Outcome::done);
  atolldb::testing::require_converged(world);
  world.kill(first, false);
  NodeNumber second{};
  REQUIRE(world.run_until([&] {
    second = coordinates(world, other_than(world, {first}));
    return second != first && second != NodeNumber{} && world.serving();
  }));
  const NodeNumber third = other_than(world, {first, second});
  world.run_for(Duration::seconds(2));
  world.kill(third, false);
  write_many(world, second, 400, large ? 100'000 : 2'000);
  world.kill(second, false);
  world.start(first);
  world.run_for(Duration::seconds(1));
  world.start(second);
  REQUIRE(world.run_until([&] { return world.serving(); }));
  CHECK(world.set(first, "plain", "v").outcome == Outcome::done);
  world.start(third);
  atolldb::testing::require_converged(world);
}

TEST_CASE(
    "verdict: conditional writes are settled when the log has lost them, nobody needs the partition for it",
    "[region][hazard67]") {
  World world(short_logs(2));
  start(world);
  const NodeNumber stays = coordinates(world, world.node(0, 0)), goes = other_than(world, {stays});
  for (int i = 0; i < 200; ++i)
    REQUIRE(world.set(stays, "row" + std::to_string(i), Bytes(5'000, 'r')).outcome == Outcome::done);
  atolldb::testing::require_converged(world);
  world.kill(goes, false);
  write_many(world, stays, 100, 20'000);
  uint64_t exchanged = 0;
  world.loses = [&](NodeNumber, NodeNumber, BytesView frame) {
    exchanged += has(frame, region::MessageType::chunk) + has(frame, region::MessageType::need_exchange);
    return false;
  };
  world.start(goes);
  atolldb::testing::require_converged(world);
  world.run_for(Duration::seconds(10));
  CHECK(exchanged == 0);
  CHECK(world.get(stays, "n0").found);
}

TEST_CASE("verdict: a replica has no room for what waits for it, it is sent less and less often (hazard 67)",
          "[region][hazard67]") {
  World world(short_logs(2));
  start(world);
  const NodeNumber stays = coordinates(world, world.node(0, 0)), goes = other_than(world, {stays});
  atolldb::testing::require_converged(world);
  world.kill(goes, false);
  write_many(world, stays, 400, 2'000);
  world.disk(goes).capacity_bytes = 0;
  uint64_t bytes = 0;
  world.loses = [&](NodeNumber from, NodeNumber, BytesView frame) {
    if (from == stays && has(frame, region::MessageType::append)) bytes += frame.size();
    return false;
  };
  world.start(goes);
  world.run_for(Duration::seconds(60));
  bytes = 0;
  world.run_for(Duration::seconds(60));
  CHECK(bytes < 10u << 20);
}

// Each has a conditional write that the other one lacks, and one of them is no longer among the deltas.
TEST_CASE("verdict: two replicas wait for each other's conditional writes, the takeover opens (hazard 68)",
          "[region][hazard68]") {
  WorldOptions options = short_logs(2);
  options.partitions = 2;
  World world(options);
  start(world);
  const NodeNumber one = coordinates(world, world.node(0, 0)), two = other_than(world, {one});
  const auto partition = [&](const Bytes& key) { return world.topology().placement.place(key).partition; };
  Bytes elsewhere = "a";  // a key of the other partition
  while (partition(elsewhere) == partition("k")) elsewhere += 'a';
  world.cut(one, two);
  REQUIRE(world.run_until([&] { return coordinates(world, one) == one && coordinates(world, two) == two; }));
  for (const NodeNumber node : {one, two}) {
    Request request = set_if(Condition::absent, "k", "v");
    request.deadline_ms = 500;
    (void)world.send(node, std::move(request));
  }
  // Each hears of the other's epoch, and no more: it stands again, and waits for the other's promise.
  world.loses = [](NodeNumber, NodeNumber, BytesView frame) {
    using region::MessageType;
    return has(frame, MessageType::promise) || has(frame, MessageType::late) ||
           has(frame, MessageType::append) || has(frame, MessageType::chunk);
  };
  for (int times = 0; times < 2; ++times) {
    world.heal();
    world.run_for(Duration::seconds(5));
    world.cut(one, two);
    world.run_for(Duration::seconds(5));
  }
  world.loses = {};
  for (int i = 0; i < 400; ++i)
    for (const NodeNumber node : {one, two}) {
      Request request = ask(Op::set, elsewhere, Bytes(2'000, 'v'));
      request.deadline_ms = 500;
      (void)world.send(node, std::move(request));
      world.run_for(Duration::millis(20));
    }
  world.heal();
  atolldb::testing::require_converged(world);
  CHECK(world.set(one, "k", "now").outcome == Outcome::done);
}

TEST_CASE("verdict: one conditional write follows another, each costs its coordinator one sync", "[region]") {
  constexpr int kWrites = 100;
  World world(one_region(1));
  start(world);
  const NodeNumber here = coordinates(world, world.node(0, 0));
  world.set_sync_time(Duration::micros(100));
  const int before = log_syncs_of(world, here);
  for (int i = 0; i < kWrites; ++i) {
    (void)world.send(here, set_if(Condition::absent, std::to_string(i), "v"));
    world.run_for(Duration::millis(2));
  }
  CHECK(log_syncs_of(world, here) - before >= kWrites);
  CHECK(log_syncs_of(world, here) - before < kWrites * 5 / 4);
}

TEST_CASE("verdict: nothing follows an applied verdict, the next tick syncs its record", "[region]") {
  WorldOptions options = one_region(1);
  options.nodes = options.n = options.r = options.w = 1;
  World world(options);
  start(world);
  const NodeNumber here = world.node(0, 0);
  world.run_for(Duration::seconds(2));
  const int before = log_syncs_of(world, here);
  REQUIRE(world.call(here, set_if(Condition::absent, "k", "v")).outcome == Outcome::done);
  world.run_for(Duration::millis(50));
  CHECK(log_syncs_of(world, here) == before + 2);
}
