// Scripts in a simulated region: their order, their turns and their bounds (rule 23).

#include <catch2/catch.hpp>

#include "region/core/state/script_turns.h"
#include "tests/region/world.h"

using namespace atolldb;
using region::Op;
using region::Outcome;
using region::Request;
using region::Response;

namespace {

constexpr const char* kNextTicket =
    "local n = (redis.call('get', KEYS[1]) or 0) + 1 redis.call('set', KEYS[1], n) return n";
constexpr const char* kEndless = "while true do end";
// With kShortTurns, this script pauses for about 100 ms between its read and its write.
constexpr const char* kSlowTicket =
    "local n = (redis.call('get', KEYS[1]) or 0) + 1 for i = 1, 6e5 do end redis.call('set', KEYS[1], n) "
    "return n";
constexpr region::ClearSteps kShortTurns{.at_once_max = 10};
// With kShortestTurns, this script runs for longer than a handover or a stopping node waits.
constexpr const char* kVerySlowTicket =
    "local n = redis.pcall('incr', KEYS[1]) for i = 1, 4e6 do end return n";
constexpr region::ClearSteps kShortestTurns{.at_once_max = 1};

Request script_on(Bytes key, Bytes text, Op op = Op::script) {
  Request request;
  request.op = op;
  request.key = std::move(key);
  request.value = std::move(text);
  return request;
}

Request very_slow_on(Bytes key, Op op = Op::script) {
  Request request = script_on(std::move(key), kVerySlowTicket, op);
  request.deadline_ms = 30'000;
  return request;
}

Request plain_on(Op op, Bytes key, Bytes value = {}) {
  return script_on(std::move(key), std::move(value), op);
}

struct ScriptWorld : testing::World {
  explicit ScriptWorld(uint32_t regions = 1, region::ClearSteps clears = {})
      : World({.regions = regions, .partitions = 1, .clears = clears}) {
    start_all();
    REQUIRE(run_until([this] { return serving(); }));
    run_for(Duration::seconds(2));  // the nodes agree on forms
    coordinator = set(node(0, 0), "first", "v").coordinator;
    other = coordinator == node(0, 0) ? node(0, 1) : node(0, 0);
  }
  std::vector<Response> answers(const std::vector<uint64_t>& sent) {
    REQUIRE(run_until([&] {
      return std::ranges::all_of(sent, [this](uint64_t one) { return response(one).has_value(); });
    }));
    std::vector<Response> out;
    out.reserve(sent.size());
    for (const uint64_t one : sent) out.push_back(response(one).value_or(Response()));
    return out;
  }

  NodeNumber coordinator{}, other{};
};

}  // namespace

TEST_CASE("scripts: a pipeline mixes them with plain commands of their key, all run in order", "[region]") {
  ScriptWorld world;
  const NodeNumber asked = GENERATE(false, true) ? world.coordinator : world.other;
  std::vector<uint64_t> sent;
  for (const Request& request :
       {plain_on(Op::set, "k", "10"), script_on("k", kNextTicket), plain_on(Op::get, "k"),
        script_on("k", "redis.call('set', KEYS[1], 99) error('no')"), script_on("k", kNextTicket),
        script_on("k", "return redis.call('get', KEYS[1])", Op::script_read), plain_on(Op::del, "k"),
        script_on("k", kNextTicket)})
    sent.push_back(world.send(asked, request, "client1"));
  const std::vector<Response> answers = world.answers(sent);
  CHECK(answers[1].value == ":11\r\n");
  CHECK(answers[2].value == "11");
  CHECK(answers[3].value.starts_with("-ERR"));
  CHECK(answers[4].value == ":12\r\n");
  CHECK(answers[5].value == "$2\r\n12\r\n");
  CHECK(answers[7].value == ":1\r\n");
}

TEST_CASE("scripts: a long source travels once, and again when the coordinator has dropped it", "[region]") {
  ScriptWorld world;
  const Bytes padding = " --" + Bytes(60'000, 'x');
  size_t bytes = 0, ticket = 0;
  world.loses = [&](NodeNumber, NodeNumber, BytesView frame) {
    bytes += frame.size();
    return false;
  };
  // The short scripts need no cached source, and must not overtake the long ones.
  const auto sources_sent_for_pipeline = [&] {
    bytes = 0;
    std::vector<uint64_t> sent(20);
    for (size_t i = 0; i < sent.size(); ++i)
      sent[i] = world.send(world.other, script_on("k", kNextTicket + (i % 2 == 0 ? padding : "")), "client1");
    for (const Response& answer : world.answers(sent))
      REQUIRE(answer.value == ":" + std::to_string(++ticket) + "\r\n");
    return bytes / padding.size();
  };
  CHECK(sources_sent_for_pipeline() == 1);
  CHECK(sources_sent_for_pipeline() == 0);

  std::vector<NodeNumber> rest = world.all();
  std::erase(rest, world.coordinator);
  std::erase(rest, world.other);
  for (size_t i = 0; i <= region::KnownScripts::kBytesMax / padding.size(); ++i)
    REQUIRE(world.call(rest.front(), script_on("k", "return " + std::to_string(i) + padding)).found);
  CHECK(sources_sent_for_pipeline() == 1);
}

TEST_CASE("scripts: many wait for one key, they share round trips and each gets its own ticket", "[region]") {
  ScriptWorld world;
  world.set_sync_time(Duration::millis(10));
  const Instant before = world.now();
  std::vector<uint64_t> sent(200);
  for (uint64_t& one : sent) one = world.send(world.other, script_on("k", kNextTicket), "client1");
  const std::vector<Response> answers = world.answers(sent);
  for (size_t i = 0; i < answers.size(); ++i)
    REQUIRE(answers[i].value == ":" + std::to_string(i + 1) + "\r\n");
  CHECK(world.now() - before < Duration::millis(10) * 50);
}

TEST_CASE("scripts: endless ones run, other keys and short scripts do not wait for them", "[region]") {
  ScriptWorld world;
  const Op op = GENERATE(Op::script, Op::script_alone);
  std::vector<uint64_t> flood(region::ScriptTurns::kPausedMax + 2);
  for (size_t i = 0; i < flood.size(); ++i)
    flood[i] =
        world.send(world.coordinator,
                   script_on(std::to_string(i), Bytes("redis.pcall('set', KEYS[1], 1) ") + kEndless, op));
  CHECK(world.get(world.coordinator, "first").value == "v");
  CHECK(world.call(world.coordinator, script_on("k", kNextTicket)).value == ":1\r\n");
  CHECK(world.call(world.coordinator, script_on("", "return 1", Op::script_alone)).value == ":1\r\n");
  for (const uint64_t one : flood) CHECK_FALSE(world.response(one));
  for (const Response& answer : world.answers(flood)) REQUIRE(answer.value.starts_with("-TOOLARGE"));
  CHECK_FALSE(world.get(world.coordinator, "0").found);
}

TEST_CASE("scripts: many have paused, only the first ones continue and only one grows", "[region]") {
  using region::ScriptTurns;
  ScriptTurns turns;
  std::list<ScriptTurns::Place> line;
  for (size_t i = 0; i <= ScriptTurns::kPausedMax; ++i)
    CHECK(line.emplace_back(turns).may_run(ScriptTurns::kSmallBytesMax + 1) == (i == 0));
  CHECK_FALSE(line.back().may_run(0));
  line.back().wait({});
  CHECK(turns.due({}) == Instant::never());
  line.pop_front();
  CHECK(line.back().may_run(0));
  CHECK(turns.due({}) == Instant{});
}

TEST_CASE("scripts: transactions keep the loop busy, further ones take turns beside the scripts",
          "[region]") {
  using region::ScriptTurns;
  ScriptTurns turns;
  CHECK_FALSE(turns.is_busy());
  turns.spend(ScriptTurns::kTransactionStepsAtOnce);
  for (const char* key : {"first", "second"}) {
    turns.add_new({.key = "script"});
    turns.add_transaction({.key = key});
  }
  for (const char* key : {"first", "second"}) {
    REQUIRE(turns.is_busy());
    std::vector<Bytes> served;
    turns.run({}, [&](const ScriptTurns::Turn& turn) {
      served.push_back(turn.key.bytes());
      turns.spend(ScriptTurns::kTransactionStepsAtOnce);
    });
    CHECK(served == std::vector<Bytes>{"script", key});
  }
  CHECK_FALSE(turns.is_busy());
}

TEST_CASE("scripts: something happens during a pause, the script stays atomic", "[region]") {
  ScriptWorld world(2, kShortTurns);
  const bool expires = GENERATE(false, true);
  world.call(world.other,
             script_on("k", Bytes("redis.call('set', KEYS[1], 10, 'px', ") + (expires ? "60)" : "1e6)")));
  const uint64_t slow = world.send(world.other, script_on("k", kSlowTicket));
  world.run_for(Duration::millis(10));
  REQUIRE_FALSE(world.response(slow));
  const auto check_ticket = [&] { CHECK(world.answers({slow})[0].value == ":11\r\n"); };
  SECTION("other keys are written, and a write of its key waits") {
    CHECK(world.set(world.other, "first", "w").outcome == Outcome::done);
    CHECK(world.add(world.other, "k", 100).value == "111");
    check_ticket();
  }
  SECTION("another region increments its key") {
    if (expires) return;
    world.add(world.node(1, 0), "k", 100);
    check_ticket();
    world.run_for(Duration::millis(500));
    CHECK(world.get(world.other, "k").value == "111");
  }
  SECTION("its coordinator dies or is deposed") {
    if (expires) return;
    const bool dies = GENERATE(false, true);
    dies ? world.kill(world.coordinator) : world.pause(world.coordinator);
    world.run_for(Duration::seconds(4));
    dies ? world.start(world.coordinator) : world.resume(world.coordinator);
    const bool is_done = world.answers({slow})[0].outcome == Outcome::done;
    world.run_for(Duration::seconds(4));
    CHECK(world.call(world.other, script_on("k", kSlowTicket)).value == (is_done ? ":12\r\n" : ":11\r\n"));
  }
}

TEST_CASE("scripts: their node stops during a pause, they are refused or run at the next one", "[region]") {
  ScriptWorld world(1, kShortestTurns);
  const uint64_t forwarded = world.send(world.other, very_slow_on("k")),
                 own = world.send(world.coordinator, very_slow_on("own")),
                 alone = world.send(world.coordinator, very_slow_on("", Op::script_alone));
  world.run_for(Duration::millis(50));
  world.drain(world.coordinator);
  CHECK(world.run_until([&] { return !world.running(world.coordinator); }, Duration::seconds(2)));
  for (const Response& answer : world.answers({own, alone}))
    CHECK(answer.message == region::kScriptWasStopped);
  CHECK(world.answers({forwarded})[0].value == ":1\r\n");
  CHECK_FALSE(world.get(world.other, "own").found);
}

TEST_CASE("scripts: a handover is due during a pause, the key's requests move along in order", "[region]") {
  ScriptWorld world(1, kShortestTurns);
  world.kill(world.coordinator);
  world.run_for(Duration::seconds(4));
  const NodeNumber deputy = world.get(world.other, "first").coordinator;
  const bool is_forwarded = GENERATE(false, true);
  NodeNumber via = deputy;
  for (const NodeNumber node : world.all())
    if (is_forwarded && node != deputy && node != world.coordinator) via = node;
  world.start(world.coordinator);
  Request next = very_slow_on("k");
  next.value = kNextTicket;
  const auto answers =
      world.answers({world.send(via, very_slow_on("k"), "client1"), world.send(via, next, "client1")});
  CHECK(answers[0].coordinator == world.coordinator);
  CHECK(answers[0].value == ":1\r\n");
  CHECK(answers[1].value == ":2\r\n");
}

TEST_CASE("scripts: another region's updates wait for one, those of other keys pass", "[region]") {
  ScriptWorld world(2, kShortestTurns);
  const uint64_t slow = world.send(world.other, very_slow_on("k"));
  for (int i = 0; i < 150; ++i) world.add(world.node(1, 0), "k", 1);
  world.set(world.node(1, 0), "first", "w");
  world.run_for(Duration::millis(200));
  CHECK(world.get(world.other, "first").value == "w");
  REQUIRE_FALSE(world.response(slow));
  CHECK(world.answers({slow})[0].value == ":1\r\n");
  world.run_for(Duration::millis(200));
  CHECK(world.get(world.other, "k").value == "151");
}

TEST_CASE("scripts: more come than can wait, the rest is told so and plain requests are served", "[region]") {
  ScriptWorld world(1, {.at_once_max = 2});
  const Op op = GENERATE(Op::script, Op::script_alone);
  std::vector<uint64_t> flood(region::ScriptTurns::kWaitingMax + 500);
  for (uint64_t& one : flood) one = world.send(world.coordinator, script_on("hot", kEndless, op));
  CHECK(world.set(world.coordinator, "first", "w").outcome == Outcome::done);
  world.run_for(Duration::seconds(op == Op::script ? 6 : 80));
  std::map<std::string, size_t> told;
  for (const Response& answer : world.answers(flood)) ++told[answer.message];
  CHECK(told[region::kTooManyScripts] > 400);
  CHECK(told[region::kNoTurn] > 10'000);
  CHECK(world.call(world.coordinator, script_on("hot", kNextTicket)).value == ":1\r\n");
}

TEST_CASE("scripts: too few replicas are up, one that may write has not begun", "[region]") {
  ScriptWorld world;
  for (const NodeNumber node : world.all())
    if (node != world.coordinator) world.kill(node);
  world.run_for(Duration::seconds(2));
  CHECK(world.call(world.coordinator, script_on("k", kNextTicket)).outcome == Outcome::rejected);
  world.start(world.other);
  world.run_for(Duration::seconds(5));
  CHECK(world.call(world.other, script_on("k", kNextTicket)).value == ":1\r\n");
}

TEST_CASE("scripts: all disks are full, one that deletes is taken and one that writes is told", "[region]") {
  ScriptWorld world;
  for (const NodeNumber node : world.all()) world.disk(node).capacity_bytes = 0;
  for (int i = 0; world.set(world.coordinator, std::to_string(i), Bytes(20'000, 'v')).code != Errc::full; ++i)
    REQUIRE(i < 10'000);
  CHECK(world.call(world.other, script_on("k", kNextTicket)).code == Errc::full);
  CHECK(world.call(world.other, script_on("first", "return redis.call('get', KEYS[1])")).value ==
        "$1\r\nv\r\n");
  CHECK(world.call(world.other, script_on("first", "return redis.call('del', KEYS[1])")).value == ":1\r\n");
}

TEST_CASE("scripts: a session has written in another region, its script waits for that", "[region]") {
  ScriptWorld world(2);
  Request write = plain_on(Op::set, "k", "41");
  write.session = true;
  world.cut_regions(testing::kEu, testing::kUs);
  Request script = script_on("k", kNextTicket);
  script.session = true;
  script.seen = {{testing::kUs, world.call(world.node(1, 0), write).seen}};
  script.deadline_ms = 20'000;
  const uint64_t sent = world.send(world.other, script);
  world.run_for(Duration::seconds(1));
  CHECK_FALSE(world.response(sent));
  world.heal();
  CHECK(world.answers({sent}).front().value == ":42\r\n");
}
