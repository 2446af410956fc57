// Disks that are full: who serves then, what is still taken, and how writes resume (hazard 28).

#include <algorithm>
#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "crdt/rows/row_key.h"
#include "tests/region/serving.h"
#include "tests/region/world.h"

using namespace atolldb;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Outcome;

// Hazard 28: two others have room, and so the region goes on taking writes.
TEST_CASE("cluster: a node's disk is full, others coordinate what it did, and it takes part again afterwards",
          "[region]") {
  WorldOptions options;
  options.regions = 1;
  options.memtable_bytes = 8u << 10;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(5));
  const NodeNumber full = world.node(0, 0);
  world.disk(full).capacity_bytes = 0;
  int refused = 0, after = 0;
  for (int i = 0; i < 300; ++i) {
    world.run_for(Duration::millis(50));
    const bool done =
        world.set(world.node(0, i % 3), "k" + std::to_string(i % 40), Bytes(500, 'v')).outcome ==
        Outcome::done;
    refused += done ? 0 : 1;
    after += done && i >= 200 ? 1 : 0;
  }
  CHECK(refused > 0);
  CHECK(after == 100);
  CHECK_FALSE(world.fatal(full));
  for (int i = 0; i < 40; ++i) {
    const auto got = world.get(full, "k" + std::to_string(i));
    CAPTURE(i, got.message);
    CHECK(got.found);
  }
  world.disk(full).capacity_bytes = UINT64_MAX;
  require_converged(world);
}

TEST_CASE("cluster: a node is added to help a full disk, which gives partitions away (hazard 28)",
          "[region]") {
  WorldOptions options;
  options.regions = options.spares = 1;
  options.nodes = 4;
  options.partitions = 16;
  options.memtable_bytes = 8u << 10;
  World world(options);
  const NodeNumber full = world.node(0, 0);
  for (uint32_t i = 0; i < 3; ++i) world.start(world.node(0, i));
  world.run_for(Duration::seconds(5));
  const auto status = [&] { return nlohmann::json::parse(world.report(full, region::Op::status)); };
  for (int i = 0; i < 400 && !status()["disk_full"]; ++i) {
    if (i == 100) world.disk(full).capacity_bytes = 0;
    world.set(world.node(0, 1), "k" + std::to_string(i % 100), Bytes(500, 'v'));
  }
  REQUIRE(status()["disk_full"]);
  REQUIRE(world.add_spares());
  CHECK(world.run_until([&] {
    const auto now = status();
    return now["partitions"] < options.partitions && now["leaving_partitions"].empty();
  }));
}

// Hazard 57: the others give its partitions back to a node that has just come again, and its disk fills
// before it has fetched what they took meanwhile.
TEST_CASE("cluster: a node's disk fills after its return, quorum reads are answered throughout (hazard 57)",
          "[region]") {
  WorldOptions options;
  options.regions = 1;
  options.partitions = 32;
  options.seed = GENERATE(1u, 12u, 23u);
  options.memtable_bytes = 64u << 10;
  options.jitter_max_us = 3'000;
  World world(options);
  start(world);
  const NodeNumber full = world.node(0, 0);
  const auto before = [](int i) { return "before:" + std::to_string(i % 40); };
  for (int i = 0; i < 40; ++i) REQUIRE(world.set(full, before(i), "it").outcome == Outcome::done);
  world.kill(full, false);
  world.run_for(Duration::millis(500));
  world.start(full);
  REQUIRE(world.run_until([&] { return world.serving(); }));
  world.run_for(Duration::millis(100 * static_cast<int64_t>(options.seed)));

  std::map<std::string, uint64_t> writing;  // one at a time of each key
  const auto write = [&](const std::string& key, NodeNumber to, size_t bytes) {
    if (const auto at = writing.find(key); at != writing.end() && !world.response(at->second)) return;
    region::Request set;
    set.op = region::Op::set;
    set.key = key;
    set.value = Bytes(bytes, 'v');
    writing[key] = world.send(to, std::move(set));
  };
  struct Read {
    std::string key;
    Instant since;
  };
  std::map<uint64_t, Read> reading;
  Duration longest;
  const auto look = [&] {
    std::erase_if(reading, [&](const auto& one) {
      longest = std::max(longest, world.now() - one.second.since);
      const auto answer = world.response(one.first);
      if (!answer) return false;
      CAPTURE(one.second.key, answer->message);
      CHECK(answer->found);
      return true;
    });
  };
  for (int i = 0; i < 700; ++i) {
    if (i == 100) world.disk(full).capacity_bytes = 0;
    for (int k = 0; k < 64; ++k)
      write("during:" + std::to_string(k), world.node(0, k % 2), k % 8 == 0 ? 4000 : 100);
    region::Request get;
    get.op = region::Op::get;
    get.key = before(i);
    const std::string key = get.key.bytes();
    reading.emplace(world.send(full, std::move(get)), Read{key, world.now()});
    world.run_for(Duration::millis(10));
    look();
  }
  CAPTURE(longest.as_millis());
  CHECK(longest < Duration::millis(1500));
}

// Hazard 58: what a full disk cannot take is read and sent again and again, until those who send it have no
// time for anybody else.
TEST_CASE(
    "cluster: a node's disk is full for long, what it lacks is sent again less and less often (hazard 58)",
    "[region]") {
  WorldOptions options;
  options.regions = 1;
  options.memtable_bytes = 64u << 10;
  World world(options);
  start(world);
  const NodeNumber full = world.node(0, 0);
  world.disk(full).capacity_bytes = 0;
  world.run_for(Duration::seconds(10));
  uint64_t lacks = 0;
  for (int i = 0; i < 200; ++i) {
    lacks += 500;
    world.set(world.node(0, 1), "k" + std::to_string(i), Bytes(500, 'v'));
  }
  uint64_t sent = 0;
  world.loses = [&](NodeNumber, NodeNumber to, BytesView frame) {
    if (to == full) sent += frame.size();
    return false;
  };
  world.run_for(Duration::seconds(60));
  CHECK(sent > lacks);
  CHECK(sent < 10 * lacks);
  world.disk(full).capacity_bytes = UINT64_MAX;
  require_converged(world);
}

// Hazard 28: nobody has room, and what is deleted makes some.
TEST_CASE("cluster: all disks of a region are full, deletes are done and writes resume (hazard 28)",
          "[region]") {
  WorldOptions options;
  options.regions = 1;
  options.memtable_bytes = 8u << 10;
  options.clears = {10, 4};  // what is larger, goes in steps
  World world(options);
  start(world);
  const auto ask = [&](int i, region::Op op, Bytes key, Bytes value = {}, std::vector<Bytes> args = {}) {
    region::Request request;
    request.op = op;
    request.key = std::move(key);
    request.value = std::move(value);
    request.args = std::move(args);
    return world.call(world.node(0, static_cast<uint32_t>(i % 3)), std::move(request));
  };
  REQUIRE(ask(0, region::Op::sadd, "set", {}, {"a", "b"}).outcome == Outcome::done);
  REQUIRE(ask(0, region::Op::hset, "map", {}, {"f", "1", "g", "2"}).outcome == Outcome::done);
  std::vector<Bytes> many;
  for (int i = 0; i < 100; ++i) many.push_back("element" + std::to_string(i));
  REQUIRE(ask(1, region::Op::sadd, "large", {}, many).outcome == Outcome::done);
  const auto clearing = [&](NodeNumber node) {
    return world.report(node, region::Op::digest).find("\"clearing\":[]") == std::string::npos;
  };
  for (uint32_t i = 0; i < 3; ++i) {
    auto& disk = world.disk(world.node(0, i));
    disk.capacity_bytes = disk.used_bytes() + 200'000;
  }
  const auto refused = [&](int i) {
    const auto answer = world.set(world.node(0, static_cast<uint32_t>(i % 3)), "new", "v");
    return answer.outcome == Outcome::rejected && answer.code == Errc::full;
  };
  std::vector<Bytes> written;
  for (int i = 0; i < 2000 && !refused(i); ++i) {
    const Bytes key = "k" + std::to_string(i);
    if (world.set(world.node(0, static_cast<uint32_t>(i % 3)), key, Bytes(1000, 'v')).outcome ==
        Outcome::done)
      written.push_back(key);
  }
  REQUIRE(written.size() > 50);
  REQUIRE(refused(0));
  world.run_for(Duration::seconds(5));
  REQUIRE(refused(1));
  CHECK(ask(0, region::Op::del, "large").number == 1);
  CHECK(clearing(world.node(0, 1)));
  CHECK(ask(0, region::Op::sadd, "set", {}, {"c"}).code == Errc::full);
  CHECK(world.run_until([&] { return !clearing(world.node(0, 1)); }, Duration::seconds(10)));
  CHECK(ask(0, region::Op::srem, "set", {}, {"a"}).number == 1);
  CHECK(ask(1, region::Op::hdel, "map", {}, {"f"}).number == 1);
  CHECK(ask(2, region::Op::spop, "set", {}, {Bytes(16, '\0')}).outcome == Outcome::done);
  const auto taken = ask(1, region::Op::getdel, written.back());
  CAPTURE(taken.message);
  CHECK(taken.value == Bytes(1000, 'v'));
  written.pop_back();
  // A coordinator dies, and whoever takes over has its reserve for it.
  world.kill(world.node(0, 0));
  world.run_for(Duration::seconds(5));
  for (size_t i = 0; i < written.size(); ++i) {
    const auto answer = ask(1 + static_cast<int>(i % 2), region::Op::del, written[i]);
    CAPTURE(i, answer.message);
    REQUIRE(answer.outcome == Outcome::done);
    CHECK(answer.number == 1);
  }
  world.start(world.node(0, 0));
  REQUIRE(world.run_until([&] { return world.serving(); }));
  const bool resumed =
      world.run_until([&] { return !refused(0) && !refused(1) && !refused(2); }, Duration::seconds(30));
  CHECK(resumed);
  for (const NodeNumber node : world.all()) CHECK_FALSE(world.fatal(node));
  for (const Bytes& key : written) CHECK_FALSE(world.get(world.node(0, 0), key).found);
  CHECK(world.set(world.node(0, 1), "last", "v").outcome == Outcome::done);
  require_converged(world);
}

// Hazard 28: other regions write on, and what they delete makes room here.
TEST_CASE("cluster: all disks of a region are full, another region's deletes make room there (hazard 28)",
          "[region]") {
  WorldOptions options;
  options.regions = 2;
  options.partitions = 16;
  options.seed = GENERATE(2u, 5u, 33u);
  options.memtable_bytes = 8u << 10;
  World world(options);
  start(world);
  const NodeNumber writer = world.node(0, 0);
  std::vector<Bytes> written;
  const auto write = [&](const Bytes& key) {
    REQUIRE(world.set(writer, key, Bytes(1000, 'v')).outcome == Outcome::done);
    written.push_back(key);
  };
  for (int i = 0; i < 100; ++i) write("before" + std::to_string(i));
  REQUIRE(world.run_until([&] { return world.converged(); }));
  for (uint32_t i = 0; i < 3; ++i) {
    auto& disk = world.disk(world.node(1, i));
    disk.capacity_bytes = disk.used_bytes() + 200'000;
  }
  const auto full = [&] {
    return world.report(world.node(1, 0), region::Op::status).find("\"has_room\":true") == std::string::npos;
  };
  for (int i = 0; i < 2000 && !full(); ++i) {
    write("k" + std::to_string(i));
    world.run_for(Duration::millis(5));
  }
  REQUIRE(full());
  for (int i = 0; i < 100; ++i) write("more" + std::to_string(i));
  world.run_for(Duration::seconds(5));
  // What is left has room there.
  for (size_t i = 0; i + 100 < written.size(); ++i)
    REQUIRE(call(world, writer, region::Op::del, written[i]).number == 1);
  require_converged(world);
}
