// Keys that expire, in whole clusters.

#include "crdt/replica/expiry.h"

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "crdt/types/sets/sets.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/request/arguments.h"
#include "region/request/request_conflict.h"
#include "tests/crdt/map_rows.h"
#include "tests/region/conditional.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::ask;
using atolldb::testing::kEu;
using atolldb::testing::kUs;
using atolldb::testing::require_converged;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Expiry;
using region::Op;
using region::Outcome;

namespace {

struct Expiring {
  explicit Expiring(uint32_t regions = 2) : world(options(regions)) {
    start(world);
    REQUIRE(world.run_until([&] { return set("first", "v", 1).outcome == Outcome::done; },
                            Duration::seconds(60)));
  }
  static WorldOptions options(uint32_t regions) {
    WorldOptions out;
    out.regions = regions;
    out.partitions = 2;
    return out;
  }
  region::Response set(const Bytes& key, const Bytes& value, uint64_t seconds, uint32_t region = 0) {
    region::Request request = ask(Op::set, key, value);
    request.expiry = {Expiry::Kind::in, seconds * 1000};
    return world.call(world.node(region, 0), std::move(request));
  }
  int64_t expire(const Bytes& key, uint64_t seconds, uint32_t region, int64_t conditions = 0) {
    region::Request request = ask(Op::expire, key);
    if (seconds > 0) request.expiry = {Expiry::Kind::in, seconds * 1000};
    region::arg::TtlConditions::set(request, conditions);
    const auto done = world.call(world.node(region, 1), std::move(request));
    REQUIRE(done.outcome == Outcome::done);
    return done.number;
  }
  // Milliseconds; -1: for ever, -2: there is none.
  int64_t left(const Bytes& key, uint32_t region) {
    const auto answer = world.call(world.node(region, 2), ask(Op::type, key));
    return !answer.found ? -2 : answer.values.empty() ? -1 : answer.number;
  }
  region::Response get(const Bytes& key, uint32_t region) { return world.get(world.node(region, 1), key); }
  // Puts back everything that the region's conflict lists have.
  void restore_all(uint32_t region) {
    region::Request list = ask(Op::conflicts, {});
    do {
      const auto page = world.call(world.node(region, 0), list);
      REQUIRE(page.outcome == Outcome::done);
      for (const Bytes& value : page.values) {
        const auto restored =
            world.call(world.node(region, 0), region::restore(*region::decode_conflict(value), true));
        CHECK(restored.number == 1);
      }
      list.args = {page.value};
    } while (!list.args[0].empty());
  }
  // Whether any node of any region still holds something of it.
  bool is_held(const Bytes& key) {
    for (const NodeNumber node : world.all()) {
      const auto held = nlohmann::json::parse(world.call(node, ask(Op::inspect, key)).value);
      if (held["replica"].get<bool>() && (held["type"] != "none" || !held["timers"].empty())) return true;
    }
    return false;
  }
  World world;
};

}  // namespace

TEST_CASE("expiry: a string, a counter, a set and a map expire, they are absent everywhere and their rows go",
          "[region][wan]") {
  Expiring at;
  const NodeNumber node = at.world.node(0, 0);
  REQUIRE(at.set("string", "v", 5).outcome == Outcome::done);
  REQUIRE(at.world.add(node, "counter", 7).outcome == Outcome::done);
  REQUIRE(call(at.world, node, Op::sadd, "set", {"a", "b"}).outcome == Outcome::done);
  REQUIRE(call(at.world, node, Op::hset, "map", {"f", "1"}).outcome == Outcome::done);
  for (const char* key : {"counter", "set", "map"}) CHECK(at.expire(key, 5, 0) == 1);
  REQUIRE(at.world.add(node, "counter", 1).outcome == Outcome::done);  // under the same deadline
  require_converged(at.world);
  for (const char* key : {"string", "counter", "set", "map"})
    for (const uint32_t region : {0u, 1u}) {
      CHECK(at.left(key, region) > 0);
      CHECK(at.left(key, region) <= 5000);
    }
  at.world.run_for(Duration::seconds(6));
  for (const char* key : {"string", "counter", "set", "map"})
    for (const uint32_t region : {0u, 1u}) CHECK(at.left(key, region) == -2);
  CHECK(at.world.add(node, "counter", 1).value == "1");  // it begins anew
  CHECK(at.left("counter", 0) == -1);
  const auto gone = [&] { return !at.is_held("string") && !at.is_held("set") && !at.is_held("map"); };
  CHECK(at.world.run_until(gone, Duration::seconds(60)));
  require_converged(at.world);
  CHECK(at.get("counter", 1).value == "1");
}

TEST_CASE("expiry: everything has expired, no region stores a row of it", "[region][wan]") {
  Expiring at;
  at.expire("first", 1, 0);
  for (uint32_t i = 0; i < 40; ++i) {
    const NodeNumber node = at.world.node(i % 2, 0);
    const Bytes n = std::to_string(i % 20);
    REQUIRE(at.set("string" + n, "v", 5, i % 2).outcome == Outcome::done);
    REQUIRE(at.world.add(node, "counter" + n, 7).outcome == Outcome::done);
    region::Request add = ask(Op::hadd, "map" + n);
    add.args = {"f"};
    add.amount = 1;
    REQUIRE(at.world.call(node, add).outcome == Outcome::done);
    REQUIRE(call(at.world, node, Op::sadd, "set" + n, {"a", "b"}).outcome == Outcome::done);
    for (const char* key : {"counter", "map", "set"}) CHECK(at.expire(key + n, 5, i % 2) == 1);
  }
  const auto is_empty = [&] {
    return std::ranges::all_of(at.world.all(),
                               [&](NodeNumber node) { return at.world.rows_stored(node) == 0; });
  };
  at.world.run_for(Duration::seconds(6));
  CHECK_FALSE(is_empty());
  CHECK(at.world.run_until(is_empty, Duration::seconds(120)));
}

TEST_CASE(
    "expiry: another region prolongs a key while it is cut off, the key is there again when that is heard",
    "[region][wan]") {
  Expiring at;
  REQUIRE(at.set("k", "v", 5).outcome == Outcome::done);
  REQUIRE(at.set("gone", "v", 5).outcome == Outcome::done);
  require_converged(at.world);
  at.world.cut_regions(kEu, kUs);
  CHECK(at.expire("k", 3600, 1) == 1);
  at.world.run_for(Duration::seconds(30));
  CHECK_FALSE(at.get("k", 0).found);
  CHECK(at.get("k", 1).found);
  CHECK(at.is_held("gone"));  // us may have prolonged it, too
  at.world.heal();
  require_converged(at.world);
  CHECK(at.get("k", 0).value == "v");
  CHECK(at.world.run_until([&] { return !at.is_held("gone"); }, Duration::seconds(60)));
  CHECK(at.get("k", 0).found);
}

TEST_CASE("expiry: a region was told that a key is gone, it stays gone over restarts and clocks that go back",
          "[region][wan]") {
  Expiring at;
  REQUIRE(at.set("k", "v", 5).outcome == Outcome::done);
  require_converged(at.world);
  at.world.cut_regions(kEu, kUs);  // so that no region removes it
  at.world.run_for(Duration::seconds(6));
  REQUIRE_FALSE(at.get("k", 0).found);
  for (const uint32_t index : {0u, 1u, 2u}) {
    const NodeNumber node = at.world.node(0, index);
    at.world.kill(node, true);
    at.world.set_wall_offset(node, -30'000);
  }
  for (const uint32_t index : {0u, 1u, 2u}) at.world.start(at.world.node(0, index));
  REQUIRE(at.world.run_until([&] { return at.get("k", 0).outcome == Outcome::done; }, Duration::seconds(60)));
  CHECK(at.is_held("k"));
  CHECK_FALSE(at.get("k", 0).found);
}

TEST_CASE("expiry: values that concurrent ones hid are restored, each has its own deadline",
          "[region][wan]") {
  Expiring at;
  require_converged(at.world);
  at.world.cut_regions(kEu, kUs);
  REQUIRE(at.set("expires", "of eu", 100, 0).outcome == Outcome::done);
  REQUIRE(at.world.set(at.world.node(0, 0), "stays", "of eu").outcome == Outcome::done);
  region::Request add = ask(Op::add, "sum"), sadd = ask(Op::sadd, "set");
  add.amount = 5;
  sadd.args = {"member"};
  for (const region::Request& request : {add, sadd}) {
    REQUIRE(at.world.call(at.world.node(0, 0), request).outcome == Outcome::done);
    CHECK(at.expire(request.key.bytes(), 100, 0) == 1);
  }
  at.world.run_for(Duration::seconds(1));
  REQUIRE(at.world.set(at.world.node(1, 0), "expires", "of us").outcome == Outcome::done);
  REQUIRE(at.set("stays", "of us", 100, 1).outcome == Outcome::done);
  for (const char* key : {"sum", "set"})
    REQUIRE(at.world.set(at.world.node(1, 0), key, "of us").outcome == Outcome::done);
  at.world.heal();
  require_converged(at.world);
  at.restore_all(1);
  CHECK(at.get("expires", 1).value == "of eu");
  CHECK(at.left("expires", 1) > 0);
  CHECK(at.get("stays", 1).value == "of eu");
  CHECK(at.left("stays", 1) == -1);
  CHECK(at.get("sum", 1).value == "5");
  for (const char* key : {"sum", "set"}) CHECK(at.left(key, 1) > 0);
}

TEST_CASE("expiry: what was lost begins its key anew, it expires when it would have", "[region][wan]") {
  Expiring at;
  require_converged(at.world);
  at.world.cut_regions(kEu, kUs);
  region::Request add = ask(Op::add, "sum"), sadd = ask(Op::sadd, "set");
  add.amount = 5;
  sadd.args = {"member"};
  for (const region::Request& request : {add, sadd}) {
    REQUIRE(at.world.call(at.world.node(0, 0), request).outcome == Outcome::done);
    CHECK(at.expire(request.key.bytes(), 100, 0) == 1);
    // Beside a concurrent value without a TTL, the sum would have none either.
    REQUIRE(at.set(request.key.bytes(), "of us", 100, 1).outcome == Outcome::done);
  }
  at.world.heal();
  require_converged(at.world);
  for (const char* key : {"sum", "set"}) {
    REQUIRE(at.world.set(at.world.node(0, 0), key, "over it").outcome == Outcome::done);
    REQUIRE(at.world.call(at.world.node(0, 0), ask(Op::del, key)).outcome == Outcome::done);
  }
  at.restore_all(0);
  for (const char* key : {"sum", "set"}) CHECK(at.left(key, 0) > 0);
}

TEST_CASE("expiry: conditions of EXPIRE, PERSIST and SET with KEEPTTL, as they say", "[region]") {
  Expiring at(1);
  const NodeNumber node = at.world.node(0, 0);
  REQUIRE(at.set("k", "v", 100).outcome == Outcome::done);
  CHECK(at.expire("k", 50, 0, region::kIfNone) == 0);
  CHECK(at.expire("k", 50, 0, region::kIfLater) == 0);
  CHECK(at.expire("k", 50, 0, region::kIfEarlier) == 1);
  CHECK(at.left("k", 0) <= 50'000);
  region::Request keep = ask(Op::set, "k", "w");
  keep.expiry.kind = Expiry::Kind::keep;
  REQUIRE(at.world.call(node, keep).outcome == Outcome::done);
  CHECK(at.left("k", 0) > 0);
  CHECK(at.expire("k", 0, 0) == 1);
  CHECK(at.left("k", 0) == -1);
  CHECK(at.expire("k", 0, 0) == 0);
  CHECK(at.expire("k", 50, 0, region::kIfAny) == 0);
  CHECK(at.expire("none", 50, 0) == 0);
  REQUIRE(at.set("k", "x", 100).outcome == Outcome::done);
  REQUIRE(at.world.set(node, "k", "y").outcome == Outcome::done);
  CHECK(at.left("k", 0) == -1);
}

TEST_CASE("expiry: a node has never said that it knows deadlines, those are refused and name it",
          "[region][wan]") {
  World world(Expiring::options(2));
  for (const NodeNumber node : world.all())
    if (node != world.node(1, 2)) world.start(node);
  REQUIRE(world.run_until([&] { return world.serving(); }));
  world.run_for(Duration::seconds(60));
  region::Request set = ask(Op::set, "k", "v");
  set.expiry = {Expiry::Kind::in, 1000};
  const auto refused = world.call(world.node(0, 0), set);
  CHECK(refused.outcome == Outcome::rejected);
  CHECK(refused.message.find("r1-3") != std::string::npos);
  region::Request keep = ask(Op::set, "k", "v");  // what older nodes have no word for is not said to them
  keep.expiry.kind = Expiry::Kind::keep;
  CHECK(world.call(world.node(0, 0), keep).outcome == Outcome::done);
  CHECK(world.call(world.node(0, 0), ask(Op::getex, "k")).value == "v");
  const auto persisted = world.call(world.node(0, 0), ask(Op::expire, "k"));
  CHECK((persisted.outcome == Outcome::done && persisted.number == 0));
  CHECK(world.set(world.node(0, 0), "k", "v").outcome == Outcome::done);
}

// Request ids from before the loss may name a time a minute ahead. Deadlines are not judged by that.
TEST_CASE("expiry: a region gets new disks, it takes no live key for expired (hazard 99)", "[region][wan]") {
  const uint32_t disks_lost = GENERATE(2u, 3u);
  Expiring at;
  REQUIRE(at.set("old", "v", 3600, 1).outcome == Outcome::done);
  require_converged(at.world);
  for (uint32_t i = 0; i < disks_lost; ++i) at.world.kill(at.world.node(1, i));
  for (uint32_t i = 0; i < disks_lost; ++i) at.world.wipe(at.world.node(1, i));
  for (uint32_t i = 0; i < disks_lost; ++i) at.world.start(at.world.node(1, i));
  REQUIRE(
      at.world.run_until([&] { return at.world.serving() && at.world.converged(); }, Duration::seconds(60)));

  REQUIRE(at.set("session", "alice", 30).outcome == Outcome::done);
  require_converged(at.world);
  CHECK(at.get("session", 1).value == "alice");
  CHECK(at.left("session", 1) > 20'000);
  region::Request absent = ask(Op::set, "session", "bob");
  absent.condition = region::Condition::absent;
  CHECK_FALSE(at.world.call(at.world.node(1, 1), absent).found);
  CHECK(at.set("short", "v", 1, 1).outcome == Outcome::done);
  at.world.run_for(Duration::seconds(2));
  require_converged(at.world);
  for (const uint32_t region : {0u, 1u}) {
    CHECK(at.get("session", region).value == "alice");
    CHECK_FALSE(at.get("short", region).found);
  }
}

TEST_CASE("expiry: an EXPIRE into the past precedes a late member, that member keeps its TTL", "[region]") {
  crdt::MapRows eu_rows, ap_rows;
  const Placement placement{{1, 2}, 1};
  crdt::Replica eu(PartitionId{0}, placement, eu_rows), ap(PartitionId{0}, placement, ap_rows);
  for (crdt::Replica* replica : {&eu, &ap}) {
    replica->set_origin({.regions = 3, .records_basis = true});
    replica->set_time(10);
  }
  const crdt::Hlc stamp = crdt::Hlc::from_wall(10);
  const auto dot = [](uint16_t node) { return Dot{{NodeNumber{node}, 1, 1}, 1}; };
  const crdt::Delta late = crdt::sets::add(eu, "k", {"late"}, dot(1), stamp)->update();
  eu.apply(late);
  ap.apply(crdt::sets::add(ap, "k", {"deleted"}, dot(2), stamp)->update());
  ap.apply(crdt::set_deadline(eu, "k", 1'000, dot(3), stamp)->update());
  region::Request expire{.op = Op::expire, .key = "k"};
  expire.expiry = {Expiry::Kind::stored, 1};
  auto deletion = region::mutate_expiry(ap, expire, dot(4), stamp);
  region::give_deadline(ap, expire, stamp, *deletion);
  ap.apply(deletion->update());
  CHECK_FALSE(crdt::life_of(ap, "k").present);
  ap.apply(late);
  CHECK(crdt::life_of(ap, "k").until_ms == 1'000);
}
