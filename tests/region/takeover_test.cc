// Who takes a partition over, and who is left alone: a takeover ends what its predecessor has in work.

#include <algorithm>
#include <array>
#include <catch2/catch.hpp>
#include <span>

#include "region/core/formats/message.h"
#include "tests/region/conditional.h"
#include "tests/region/frames.h"
#include "tests/region/serving.h"
#include "tests/region/world.h"
#include "topology/ring.h"

using namespace atolldb;
using atolldb::testing::has;
using atolldb::testing::one_region;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::Outcome;

namespace {
// A key whose replicas come in this order.
Bytes key_of(World& world, const std::vector<NodeNumber>& replicas) {
  const topology::Topology& topology = world.topology();
  const topology::Ring ring(topology, topology.regions[0].id);
  for (int i = 0; i < 10'000; ++i) {
    Bytes key = "key" + std::to_string(i);
    if (std::ranges::equal(ring.replicas(topology.placement.place(key).partition), replicas)) return key;
  }
  FAIL("no partition has its replicas in this order");
  return {};
}

// `back` comes back, and for so long it does not hear of `serves`, the first replica, which is written to.
void come_back_half_deaf(World& world, NodeNumber back, NodeNumber serves, const Bytes& key, Duration deaf) {
  world.kill(back);
  world.run_for(Duration::seconds(5));
  world.cut(back, serves);
  world.start(back);
  const Instant begin = world.now();
  std::vector<uint64_t> sent;
  while (world.now() - begin < deaf + Duration::seconds(4)) {
    if (world.now() - begin > deaf) world.heal();
    region::Request request;
    request.op = region::Op::set;
    request.key = key;
    request.value = std::to_string(sent.size());
    sent.push_back(world.send(serves, std::move(request)));
    world.run_for(Duration::millis(1));
  }
  world.run_for(Duration::seconds(1));
  for (const uint64_t correlation : sent) {
    REQUIRE(world.response(correlation).has_value());
    REQUIRE(world.response(correlation)->outcome == Outcome::done);
  }
}

// Five nodes, and the first replica of `key` hears nothing of the other two. Neither it nor those who have no
// replica hear that one of them has taken over.
struct CutOff {
  CutOff() : world(options()), ring(world.topology(), world.topology().regions[0].id) {
    atolldb::testing::start(world);
    world.run_for(Duration::seconds(10));
  }
  static WorldOptions options() {
    WorldOptions options = one_region(16);
    options.nodes = 5;
    return options;
  }
  void cut() {
    world.cut(replicas[0], replicas[1]);
    world.cut(replicas[0], replicas[2]);
  }
  bool is_replica(NodeNumber node) const { return std::ranges::count(replicas, node) > 0; }

  World world;
  const topology::Ring ring;
  const Bytes key = "key";
  const std::span<const NodeNumber> replicas = ring.replicas(world.topology().placement.place(key).partition);
};
}  // namespace

TEST_CASE("takeover: a node comes back and hears late of who serves, it takes nothing over", "[region]") {
  World world(one_region(64));
  world.start_all();
  REQUIRE(world.run_until([&] { return world.serving(); }));
  world.run_for(Duration::seconds(10));  // the first of each preference list coordinates
  const NodeNumber serves = world.node(0, 0), back = world.node(0, 1), third = world.node(0, 2);
  // Longer than it takes to join with the help of the third, shorter than any node's patience.
  come_back_half_deaf(world, back, serves, key_of(world, {serves, back, third}), Duration::millis(1200));
}

// As one does that has yet to hear of the file of this epoch.
TEST_CASE("takeover: a replica refuses what comes before it promises, it gets that again at once",
          "[region]") {
  WorldOptions options = one_region(1);
  options.r = 1;
  options.w = 3;
  World world(options);
  const topology::Ring ring(world.topology(), world.topology().regions[0].id);
  const NodeNumber late = ring.replicas(PartitionId{0})[2];
  world.loses = [late](NodeNumber, NodeNumber to, BytesView frame) {
    return to == late &&
           (has(frame, region::MessageType::prepare) || has(frame, region::MessageType::append));
  };
  atolldb::testing::start(world);
  region::Request request;
  request.op = region::Op::set;
  request.key = "key";
  const uint64_t sent = world.send(ring.replicas(PartitionId{0})[0], std::move(request));
  world.run_for(Duration::millis(50));
  REQUIRE_FALSE(world.response(sent));
  world.loses = {};
  CHECK(world.run_until([&] { return world.response(sent).has_value(); }, Duration::millis(500)));
}

TEST_CASE("takeover: a node takes one for dead that others hear of, who serves is left alone", "[region]") {
  World world(one_region(64));
  world.start_all();
  REQUIRE(world.run_until([&] { return world.serving(); }));
  world.run_for(Duration::seconds(10));
  const NodeNumber serves = world.node(0, 0), back = world.node(0, 1), third = world.node(0, 2);
  come_back_half_deaf(world, back, serves, key_of(world, {serves, third, back}), Duration::seconds(6));
}

TEST_CASE(
    "takeover: the first replica is cut off from the others, whoever asks elsewhere is served (hazard 66)",
    "[region]") {
  CutOff at;
  World& world = at.world;
  std::vector<uint64_t> sent;
  const auto load = [&](Duration duration) {
    for (const Instant begun = world.now(); world.now() - begun < duration;
         world.run_for(Duration::millis(2)))
      for (const NodeNumber asked : world.all()) {
        if (asked == at.replicas[0]) continue;
        region::Request request;
        request.op = std::array{region::Op::set, region::Op::get, region::Op::add}[sent.size() % 3];
        request.key = at.key;
        request.value = std::to_string(sent.size());
        request.amount = 1;
        sent.push_back(world.send(asked, std::move(request)));
      }
  };
  load(Duration::seconds(1));
  at.cut();
  load(Duration::seconds(5));  // what is in work now may have happened, or not
  world.run_for(Duration::seconds(6));
  sent.clear();
  load(Duration::seconds(1));
  const auto answered = [&](uint64_t correlation) { return world.response(correlation).has_value(); };
  CHECK(world.run_until([&] { return std::ranges::all_of(sent, answered); }, Duration::seconds(1)));
  for (const uint64_t correlation : sent) {
    const auto response = world.response(correlation);
    REQUIRE(response.has_value());
    INFO(response->message);
    REQUIRE(response->outcome == Outcome::done);
  }
  world.heal();
  atolldb::testing::require_converged(world);
  CHECK(world.set(at.replicas[0], at.key, "last").outcome == Outcome::done);
}

// As many come back as there are replicas: that is once round, if each of them counted.
TEST_CASE(
    "takeover: requests come back together from a replica that is cut off, they go on to the next one"
    " (hazard 66)",
    "[region]") {
  CutOff at;
  at.cut();
  at.world.run_for(Duration::seconds(6));
  for (const NodeNumber asked : at.world.all()) {
    if (at.is_replica(asked)) continue;
    std::vector<uint64_t> sent;
    for (size_t i = 0; i < at.replicas.size(); ++i) {
      region::Request request;
      request.op = region::Op::get;
      request.key = at.key;
      sent.push_back(at.world.send(asked, std::move(request)));
    }
    at.world.run_for(Duration::seconds(1));
    for (const uint64_t correlation : sent) {
      REQUIRE(at.world.response(correlation).has_value());
      INFO(at.world.response(correlation)->message);
      CHECK(at.world.response(correlation)->outcome == Outcome::done);
    }
  }
}

// What replay finds in the log is in no checkpoint: the next one has to keep it, or it is history and
// forgotten.
TEST_CASE("takeover: a promise, known after two restarts with a checkpoint in between (hazard 83)",
          "[region]") {
  WorldOptions options = one_region(64);
  options.memtable_bytes = 16u << 10;
  World world(options);
  atolldb::testing::start(world);
  world.run_for(Duration::seconds(10));
  const NodeNumber first = world.node(0, 0), second = world.node(0, 1), promises = world.node(0, 2);
  const Bytes key = key_of(world, {first, second, promises});
  const Bytes other = key_of(world, {second, promises, first});
  const auto partition = [&](const Bytes& of) { return world.topology().placement.place(of).partition; };
  const auto checkpoint = [&] {
    const storage::LogPosition before = world.disk(promises).checkpoint();
    for (int i = 0; world.disk(promises).checkpoint() == before; ++i) {
      REQUIRE(i < 1000);
      const Bytes name = "other" + std::to_string(i);
      if (partition(name) != partition(key))
        REQUIRE(world.set(second, name, Bytes(1000, 'v')).outcome == Outcome::done);
    }
  };
  const auto written_first = [&](NodeNumber node, const Bytes& value) {
    const auto response = world.call(node, atolldb::testing::set_if(region::Condition::absent, key, value));
    return response.outcome == Outcome::done && response.number == 1;
  };
  checkpoint();
  world.cut(first, second);
  world.cut(first, promises);
  REQUIRE(world.run_until([&] { return world.get(second, key).outcome == Outcome::done; }));
  for (int restarts = 0; restarts < 2; ++restarts) {
    world.kill(promises);
    if (restarts == 1) break;
    world.start(promises);
    REQUIRE(world.run_until([&] { return world.set(second, other, "v").outcome == Outcome::done; }));
    checkpoint();
  }
  world.heal();
  world.cut(first, second);
  world.cut(second, promises);
  world.start(promises);
  REQUIRE(world.run_until([&] { return world.set(first, other, "v").outcome == Outcome::done; }));
  const bool one = written_first(first, "one");
  world.heal();
  world.cut(first, second);
  REQUIRE(world.run_until([&] { return world.set(second, other, "v").outcome == Outcome::done; }));
  const bool two = written_first(second, "two");
  CHECK_FALSE((one && two));
  world.heal();
  atolldb::testing::require_converged(world);
  const Bytes value = world.get(second, key).value;
  if (one) CHECK(value == "one");
  if (two) CHECK(value == "two");
}
