// The outcomes of conditional writes when they do not travel as the next delta of a stream: the log has
// dropped them, another region brings them, or they were logged ahead of an update that they have to follow
// (docs/internals/replication.md, rules 12 and 13).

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
using atolldb::testing::World;
using region::MessageType;
using region::Op;
using region::Outcome;

namespace {

// One partition with short logs. The key "k" has the value "a" everywhere. `first`, `second` and `third` are
// the nodes of the first region, in the order in which they coordinate.
struct ShortLogs {
  explicit ShortLogs(uint32_t regions, uint64_t log_bytes = 64u << 10)
      : world(
            {.regions = regions, .partitions = 1, .memtable_bytes = 64u << 10, .log_bytes_max = log_bytes}) {
    start(world);
    world.run_for(Duration::seconds(2));  // The nodes agree on the format version.
    REQUIRE(world.set(world.node(0, 0), "k", "a").outcome == Outcome::done);
    require_converged(world);
    first = coordinates(world, world.node(0, 0));
    world.kill(first, false);
    second = successor(testing::other_than(world, {first}), first);
    third = testing::other_than(world, {first, second});
    world.start(first);
    REQUIRE(world.run_until([&] { return coordinates(world, first) == first; }));
    require_converged(world);
  }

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
  // Writes more than a log keeps, whether or not the writes are answered.
  void overflow_log(NodeNumber at) {
    for (int i = 0; i < 300; ++i) {
      (void)world.send(at, ask(Op::set, "filler" + std::to_string(i), Bytes(4'000, 'f')));
      world.run_for(Duration::millis(10));
    }
    world.run_for(Duration::seconds(2));
  }
  // Returns the values that a node holds of a key, hidden ones included.
  std::vector<Bytes> values(NodeNumber node, Bytes key = "k") {
    std::vector<Bytes> out;
    const auto found = nlohmann::json::parse(world.call(node, ask(Op::inspect, std::move(key))).value);
    for (const auto& sibling : found["siblings"]) out.push_back(sibling["value"].get<std::string>());
    return out;
  }
  // The running nodes settle what they have. Then all faults end.
  void require_everywhere(const Bytes& value) {
    world.loses = {};
    world.run_for(Duration::seconds(10));
    world.heal();
    for (const NodeNumber node : world.all())
      if (!world.running(node)) world.start(node);
    world.run_for(Duration::seconds(20));
    for (const NodeNumber node : world.all()) CHECK(values(node) == std::vector{value});
    require_converged(world);
  }

  World world;
  NodeNumber first{}, second{}, third{};
};

}  // namespace

TEST_CASE("outcomes: the log has dropped an answered write and a takeover ends early, the write stays (G7)",
          "[region][G7]") {
  ShortLogs at(1);
  World& world = at.world;
  world.kill(at.third, false);
  at.lose({MessageType::progress});
  REQUIRE(world.call(at.first, ask(Op::append, "k", "b")).number == 2);
  at.lose({MessageType::progress, MessageType::append, MessageType::need_exchange});
  at.overflow_log(at.first);
  world.kill(at.second, false);  // The write still waits for its verdict here.
  world.kill(at.first, false);
  at.lose({MessageType::chunk});
  world.start(at.first);
  world.start(at.third);
  REQUIRE(at.successor(at.first, at.second) == at.first);
  world.run_for(Duration::seconds(5));
  SECTION("the coordinator dies before its follower has fetched the partition") {
    world.kill(at.first, false);
    world.start(at.second);
  }
  SECTION("the takeover opens when the follower has fetched the partition") {
    CHECK(world.report(at.first, Op::status).find("acknowledged by more replicas") != std::string::npos);
    world.loses = {};
    CHECK(world.run_until([&] { return world.get(at.first, "k").value == "ab"; }));
  }
  at.require_everywhere("ab");
}

TEST_CASE("outcomes: W replicas have applied what the log has dropped, a takeover waits for no exchange",
          "[region]") {
  ShortLogs at(1);
  World& world = at.world;
  world.kill(at.third, false);
  REQUIRE(world.call(at.first, ask(Op::append, "k", "b")).number == 2);
  at.overflow_log(at.first);
  at.lose({MessageType::chunk});
  NodeNumber next = at.second;
  SECTION("a follower takes over") { world.kill(at.first, false); }
  SECTION("the coordinator restarts") {
    world.kill(at.second, false);
    world.kill(at.first, false);
    world.start(at.first);
    next = at.first;
  }
  world.start(at.third);
  CHECK(world.run_until([&] { return world.get(next, "k").value == "ab"; }));
  CHECK(world.call(next, ask(Op::append, "k", "c")).number == 3);
  at.require_everywhere("abc");
}

TEST_CASE("outcomes: a deposed coordinator gets one from another region, its own rival is superseded (G7)",
          "[region][wan][G7]") {
  ShortLogs at(2);
  World& world = at.world;
  const NodeNumber far = world.node(1, 0);
  const auto cut_from_far = [&](NodeNumber node) {
    for (uint32_t i = 0; i < 3; ++i) world.cut(node, world.node(1, i));
  };
  const auto append_alone = [&](NodeNumber node, Bytes tail) {
    (void)world.send(node, ask(Op::append, "k", std::move(tail)));
    world.run_for(Duration::millis(20));
  };
  const auto isolate_second = [&] { world.cut(at.second, at.first), world.cut(at.second, at.third); };
  at.lose({MessageType::append, MessageType::progress});
  append_alone(at.first, "x");
  world.kill(at.first, false);
  REQUIRE(at.successor(at.third, at.first) == at.second);
  append_alone(at.second, "y");
  isolate_second();
  cut_from_far(at.second);

  // The first node carries its write out. Its follower does not hear of that, but the other region does.
  world.loses = [&](NodeNumber, NodeNumber to, BytesView frame) {
    return to == at.third && has(frame, MessageType::progress);
  };
  world.start(at.first);
  REQUIRE(world.run_until([&] { return at.values(far) == std::vector<Bytes>{"ax"}; }));
  world.kill(at.first, false);
  world.kill(at.third, false);
  world.loses = {};

  at.overflow_log(far);
  world.heal();
  REQUIRE(world.run_until([&] { return at.values(at.second) == std::vector<Bytes>{"ax"}; },
                          Duration::seconds(60)));
  world.start(at.third);
  at.require_everywhere("ax");
}

TEST_CASE("outcomes: a large one was logged ahead of the increment that it follows, streams go on (G3)",
          "[region][wan][G3]") {
  ShortLogs at(2, 1u << 30);
  World& world = at.world;
  world.cut_regions(testing::kEu, testing::kUs);
  std::vector<Bytes> held_back;  // The increment and the script, on their way to the second node.
  world.loses = [&](NodeNumber, NodeNumber to, BytesView frame) {
    if (to != at.second) return false;
    if (has(frame, MessageType::append)) held_back.emplace_back(frame);
    return has(frame, MessageType::append) || has(frame, MessageType::progress);
  };
  region::Request add = ask(Op::hadd, "h");
  add.args = {"n"};
  add.amount = 1;
  REQUIRE(world.call(at.first, add).outcome == Outcome::done);
  const Bytes script =
      "redis.call('hset', KEYS[1], 'v', ARGV[1]) return redis.call('hincrby', KEYS[1], 'n', 1)";
  REQUIRE(testing::call(world, at.first, Op::script, "h", {Bytes(70'000, 'v')}, script).value == ":2\r\n");
  REQUIRE(held_back.size() == 2);
  world.loses = {};
  world.send_late(at.first, at.second, held_back[1]);
  world.send_late(at.first, at.second, held_back[0]);
  const MessageType lost = GENERATE(MessageType::append, MessageType::progress);
  at.lose({lost});  // The second node carries the verdict out, or gets the outcome as a delta.
  world.run_for(Duration::seconds(10));
  world.kill(at.first, false);
  world.loses = {};
  world.run_for(Duration::seconds(5));
  world.heal();
  CHECK(world.run_until([&] { return testing::call(world, world.node(1, 0), Op::hget, "h", {"n"}).found; },
                        Duration::seconds(60)));
  world.start(at.first);
  require_converged(world);
}

TEST_CASE("outcomes: a takeover has missed a delete, it removes only what it had seen or nothing (G7)",
          "[region][G7]") {
  ShortLogs at(1);
  World& world = at.world;
  const bool by_script = GENERATE(false, true);
  REQUIRE(world.add(at.first, "sum", 5).value == "5");
  require_converged(world);
  at.lose({MessageType::append});
  (void)world.send(at.first,
                   by_script ? ask(Op::script, "sum", "redis.call('del', KEYS[1])") : ask(Op::del, "sum"));
  world.run_for(Duration::millis(50));
  world.kill(at.first, false);
  world.loses = {};
  REQUIRE(world.add(at.successor(at.second, at.first), "sum", 1).value == "6");
  world.start(at.first);
  require_converged(world);
  for (const NodeNumber node : world.all()) CHECK(world.get(node, "sum").value == (by_script ? "6" : "1"));
}
