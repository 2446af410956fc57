// Conditional writes through several takeovers in a row, of which some end half way
// (docs/internals/replication.md, rule 12).

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "crdt/deltas/delta.h"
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
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::MessageType;
using region::Op;
using region::Outcome;

namespace {

bool appends_to(BytesView frame, const Key& key) {
  struct Look : region::MessageHandler {
    using region::MessageHandler::on;
    void on(const region::Append& m) override {
      for (const region::Entry& entry : m.entries) keys.push_back(crdt::decode_update(entry.delta)->key);
    }
    std::vector<Key> keys;
  } look;
  if (region::decode_header(frame)) (void)region::dispatch(frame, look);
  return std::ranges::count(look.keys, key) > 0;
}

// One partition on three nodes. The key "k" has the value "a" everywhere, and `first` coordinates.
struct ThreeInARow {
  explicit ThreeInARow(uint32_t w = 2) : world(options(w)) {
    start(world);
    REQUIRE(world.set(world.node(0, 0), "k", "a").outcome == Outcome::done);
    require_converged(world);
    first = coordinates(world, world.node(0, 0));
  }
  static WorldOptions options(uint32_t w) {
    WorldOptions out = one_region(1);
    out.seed = 2;  // With this seed, a returning coordinator wins the race for its partition.
    out.w = w;
    out.r = out.n + 1 - w;
    return out;
  }

  // From here on, every frame with a message of these types is lost.
  void lose(const std::vector<MessageType>& types) {
    world.loses = [types](NodeNumber, NodeNumber, BytesView frame) {
      return std::ranges::any_of(types, [&](MessageType type) { return has(frame, type); });
    };
  }
  // Waits until a node other than `gone` has taken over, and returns it.
  NodeNumber successor(NodeNumber asked, NodeNumber gone) {
    region::Response route;
    REQUIRE(world.run_until([&] {
      route = world.call(asked, ask(Op::route, "k"));
      return route.outcome == Outcome::done && route.coordinator != gone;
    }));
    return route.coordinator;
  }
  void append_unanswered(NodeNumber at, Bytes key, Bytes tail) {
    const uint64_t sent = world.send(at, ask(Op::append, std::move(key), std::move(tail)));
    world.run_for(Duration::millis(20));
    REQUIRE_FALSE(world.response(sent));
  }
  // Returns the values that a node holds of a key, hidden ones included.
  std::vector<Bytes> siblings(NodeNumber node, Bytes key = "k") {
    std::vector<Bytes> out;
    const auto found = nlohmann::json::parse(world.call(node, ask(Op::inspect, std::move(key))).value);
    for (const auto& sibling : found["siblings"]) out.push_back(sibling["value"].get<std::string>());
    return out;
  }
  // The nodes that run take over and settle what they have. Then the others return.
  void require_in_the_end(const Bytes& value) {
    world.loses = {};
    world.run_for(Duration::seconds(5));
    for (const NodeNumber node : world.all())
      if (!world.running(node)) world.start(node);
    require_converged(world);
    for (const NodeNumber node : world.all()) CHECK(siblings(node) == std::vector{value});
  }

  World world;
  NodeNumber first{};
};

}  // namespace

TEST_CASE("verdicts: two coordinators have logged a write each that nobody got, one holds (hazard 52)",
          "[region][hazard52]") {
  ThreeInARow at;
  World& world = at.world;
  at.lose({MessageType::append, MessageType::progress});
  at.append_unanswered(at.first, "k", "x");
  world.kill(at.first, false);
  const NodeNumber second = at.successor(other_than(world, {at.first}), at.first);
  const NodeNumber third = other_than(world, {at.first, second});
  at.append_unanswered(second, "k", "y");
  world.kill(second, false);
  world.start(at.first);
  REQUIRE(at.successor(at.first, second) == at.first);
  SECTION("the verdict on the earlier one is not settled") {
    world.run_for(Duration::millis(20));
    world.kill(at.first, false);
    world.kill(third, false);
    world.start(at.first);
  }
  SECTION("the earlier one is carried out, and nothing else enters") {
    at.lose({MessageType::progress});
    REQUIRE(world.run_until([&] { return at.siblings(at.first) == std::vector<Bytes>{"ax"}; }));
    SECTION("its coordinator reads that from its log") {
      world.run_for(Duration::millis(20));
      world.kill(at.first, false);
      world.kill(third, false);
      world.start(at.first);
    }
    SECTION("a replica gets the outcome as a delta") {
      REQUIRE(world.run_until([&] { return at.siblings(third) == std::vector<Bytes>{"ax"}; }));
      world.kill(at.first, false);
    }
  }
  world.start(second);
  at.require_in_the_end("ax");
}

TEST_CASE("verdicts: with W = N a takeover finds the writes of two coordinators, one holds (hazard 52)",
          "[region][hazard52]") {
  ThreeInARow at(3);
  World& world = at.world;
  at.lose({MessageType::append, MessageType::progress, MessageType::late, MessageType::promise});
  at.append_unanswered(at.first, "k", "x");
  world.kill(at.first, false);
  const NodeNumber second = at.successor(other_than(world, {at.first}), at.first);
  world.start(at.first);
  world.run_for(Duration::seconds(1));
  at.append_unanswered(second, "k", "y");
  world.kill(second, false);
  // The third node would be the better candidate, because the first node has not caught up.
  world.kill(other_than(world, {at.first, second}), false);
  // The first node gives no verdict without the second, which may have served reads.
  world.run_for(Duration::seconds(3));
  // The last takeover has the other promises before its own is synced.
  world.kill(at.first, false);
  world.loses = {};
  world.set_sync_time(at.first, Duration::millis(50));
  world.start_all();
  at.require_in_the_end("ay");
}

TEST_CASE(
    "verdicts: a takeover ends before its follower has all verdicts, an answered write stays (hazard 104)",
    "[region][G1]") {
  ThreeInARow at;
  World& world = at.world;
  const NodeNumber third = other_than(world, {at.first}), second = other_than(world, {at.first, third});
  // Second has the answered write, and does not hear that it is settled.
  world.loses = [&](NodeNumber from, NodeNumber to, BytesView frame) {
    return from == at.first &&
           (to == third || has(frame, MessageType::progress) || appends_to(frame, Key("p")));
  };
  SECTION("it is the only verdict") {}
  SECTION("the follower acknowledges another verdict, which fills a frame") {
    at.append_unanswered(at.first, "p", Bytes(70'000, 'p'));
  }
  REQUIRE(world.call(at.first, ask(Op::append, "k", "b")).number == 2);
  world.run_for(Duration::millis(20));
  for (const NodeNumber node : world.all()) world.kill(node, false);
  world.loses = [](NodeNumber, NodeNumber, BytesView frame) { return appends_to(frame, Key("k")); };
  world.start(at.first);
  world.start(third);
  REQUIRE(at.successor(at.first, second) == at.first);
  world.run_for(Duration::seconds(10));
  CHECK(at.siblings(at.first, "p").empty());
  world.kill(at.first, false);
  world.start(second);
  at.require_in_the_end("ab");
}

TEST_CASE("verdicts: a takeover has more of them than a stream's window holds, it opens", "[region]") {
  ThreeInARow at;
  World& world = at.world;
  at.lose({MessageType::append});
  for (int i = 0; i < 30; ++i) at.append_unanswered(at.first, "n" + std::to_string(i), Bytes(20'000, 'v'));
  for (const NodeNumber node : world.all()) world.kill(node, false);
  world.loses = {};
  world.start_all();
  REQUIRE(at.successor(at.first, {}) == at.first);
  world.run_for(Duration::millis(100));
  CHECK(at.siblings(at.first, "n29").size() == 1);
  at.require_in_the_end("a");
}
