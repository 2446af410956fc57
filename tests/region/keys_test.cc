// Walks over all keys, a page at a time (Op::keys), from places that have lost their lowest bits in a cursor.

#include <catch2/catch.hpp>
#include <set>

#include "region/resp/dispatch/scan.h"
#include "tests/region/conditional.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Op;
using region::Outcome;

TEST_CASE("keys: any number of partitions, a walk by cursors ends and meets every key", "[region]") {
  WorldOptions options = atolldb::testing::one_region(GENERATE(1u, 3u, 7u, 256u));
  options.nodes = options.n = options.r = options.w = 1;
  World world(options);
  atolldb::testing::start(world);
  std::set<Bytes> keys;
  for (int i = 0; i < 1500; ++i) keys.insert("k" + std::to_string(i));
  for (const Bytes& key : keys) REQUIRE(world.set(world.node(0, 0), key, "v").outcome == Outcome::done);
  std::set<Bytes> seen;
  uint64_t cursor = 0;
  for (size_t pages = 0; pages == 0 || cursor != 0; ++pages) {
    REQUIRE(pages < 2 * options.partitions + 10);
    const auto page =
        atolldb::testing::call(world, world.node(0, 0), Op::keys, {}, {resp::key_place(cursor)});
    REQUIRE(page.outcome == Outcome::done);
    for (size_t i = 0; i < page.values.size(); i += 2) seen.insert(page.values[i]);
    cursor = resp::key_cursor(page.value);
  }
  CHECK(seen == keys);
}

TEST_CASE("keys: how many there are is estimated from some of them, and counted where they are few",
          "[region]") {
  const auto [nodes, partitions] = GENERATE(std::pair(3u, 1u), std::pair(3u, 7u), std::pair(4u, 64u));
  WorldOptions options = atolldb::testing::one_region(partitions);
  options.nodes = nodes;
  World world(options);
  atolldb::testing::start(world);
  const NodeNumber node = world.node(0, 0);
  const auto estimate = [&] {
    world.run_for(Duration::seconds(1));  // an estimate is used again for as long
    return std::stoll(atolldb::testing::call(world, node, Op::status, {}, {"keys"}).values.at(0));
  };
  const auto write = [&](int from, int to) {
    for (int i = from; i < to; ++i)
      REQUIRE(world.set(node, "k" + std::to_string(i), "v").outcome == Outcome::done);
  };
  CHECK(estimate() == 0);
  write(0, 100);
  const int64_t few = estimate();
  if (nodes == 3) CHECK(few == 100);  // each node holds all keys
  CHECK(few > 70);
  CHECK(few < 130);
  write(100, 2000);
  const int64_t many = estimate();
  CHECK(many > 1700);
  CHECK(many < 2300);
}

// All types, with deadlines of their own and by EXPIRE, beside live ones.
TEST_CASE("keys: many have expired and cannot be removed yet, a walk shows the others in as many pages",
          "[region]") {
  WorldOptions options;
  options.regions = 2;
  options.partitions = 2;
  options.nodes = options.n = options.r = options.w = 1;
  World world(options);
  atolldb::testing::start(world);
  const NodeNumber node = world.node(0, 0);
  const auto write = [&](Op op, const Bytes& key, std::vector<Bytes> args, uint64_t lives_ms) {
    region::Request request = atolldb::testing::ask(op, key, op == Op::set ? "v" : "");
    request.args = std::move(args);
    if (op == Op::add) request.amount = 1;
    if (op == Op::set && lives_ms > 0) request.expiry = {region::Expiry::Kind::in, lives_ms};
    REQUIRE(world.call(node, request).outcome == Outcome::done);
    if (op == Op::set || lives_ms == 0) return;
    region::Request expire = atolldb::testing::ask(Op::expire, key);
    expire.expiry = {region::Expiry::Kind::in, lives_ms};
    REQUIRE(world.call(node, expire).number == 1);
  };
  REQUIRE(world.run_until([&] {
    region::Request first = atolldb::testing::ask(Op::set, "first", "v");
    first.expiry = {region::Expiry::Kind::in, 1};
    return world.call(node, first).outcome == Outcome::done;
  }));
  std::set<Bytes> live;
  const auto fill = [&](const Bytes& prefix, int count, uint64_t lives_ms) {
    for (int i = 0; i < count; ++i) {
      const Bytes n = std::to_string(i);
      write(Op::set, prefix + "string" + n, {}, lives_ms);
      if (i % 20 != 0) continue;
      write(Op::add, prefix + "counter" + n, {}, lives_ms);
      write(Op::sadd, prefix + "set" + n, {"a", "b", "c"}, lives_ms);
      write(Op::hset, prefix + "map" + n, {"a", "1", "b", "2"}, lives_ms);
    }
  };
  struct Walked {
    std::set<Bytes> keys;
    size_t pages = 0;
  };
  const auto walk = [&] {
    Walked out;
    for (uint64_t cursor = 0; out.pages == 0 || cursor != 0; ++out.pages) {
      const auto page = atolldb::testing::call(world, node, Op::keys, {}, {resp::key_place(cursor)});
      REQUIRE(page.outcome == Outcome::done);
      CHECK(page.number >> 16 <= 8'192);
      for (size_t i = 0; i < page.values.size(); i += 2) {
        CHECK(out.keys.insert(page.values[i]).second);
        const Bytes expected = page.values[i].find("counter") != Bytes::npos ? "string" : page.values[i + 1];
        CHECK(page.values[i + 1] == expected);
        CHECK((expected == "string" || page.values[i].find(expected) != Bytes::npos));
      }
      cursor = resp::key_cursor(page.value);
    }
    return out;
  };
  fill("live ", 100, 0);
  world.run_for(Duration::seconds(2));
  const Walked before = walk();
  CHECK(before.keys.size() == 115);
  world.cut_regions(atolldb::testing::kEu, atolldb::testing::kUs);
  fill("gone ", 2000, 30'000);
  world.run_for(Duration::seconds(40));
  const Walked after = walk();
  CHECK(after.keys == before.keys);
  CHECK(after.pages <= 2 * before.pages);
  CHECK(world.rows_stored(node) > 2000);
}
