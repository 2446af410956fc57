// Reads of large values: a coordinator makes their answers a few at a time.

#include <catch2/catch.hpp>
#include <map>

#include "crdt/encoding/sizes.h"
#include "region/core/state/large_answers.h"
#include "region/request/arguments.h"
#include "tests/region/serving.h"
#include "tests/region/session.h"
#include "tests/region/world.h"

using namespace atolldb;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using region::LargeAnswers;
using region::Op;
using region::Outcome;

namespace {

constexpr size_t kMiB = 1u << 20;

}  // namespace

TEST_CASE("large reads: they leave a coordinator a few at a time, in order, all are answered (hazard 62)",
          "[region]") {
  WorldOptions options;
  options.regions = 1;
  options.partitions = 1;
  options.memtable_bytes = 64 * kMiB;
  World world(options);
  start(world);
  world.run_for(Duration::seconds(2));  // The nodes agree on the format version.
  // SETRANGE stores the string in extents, where its zeros take no space.
  const Bytes value = Bytes(4 * kMiB - 1, '\0') + 'a';
  region::Request write{.op = Op::set, .key = "large", .value = value};
  if (GENERATE(false, true)) {
    write = {.op = Op::setrange, .key = "large", .value = "a"};
    region::arg::Offset::set(write, std::ssize(value) - 1);
  }
  REQUIRE(world.call(world.node(0, 0), std::move(write)).outcome == Outcome::done);
  REQUIRE(world.set(world.node(0, 0), "small", "1").outcome == Outcome::done);
  const NodeNumber coordinator = world.get(world.node(0, 0), "small").coordinator;
  const NodeNumber other = world.node(0, coordinator == world.node(0, 0) ? 1 : 0);

  std::map<int64_t, size_t> sent;  // by the coordinator, at each moment
  world.loses = [&](NodeNumber from, NodeNumber, BytesView frame) {
    if (from == coordinator) sent[world.now().ns] += frame.size();
    return false;
  };
  const auto send = [&](Op op, Bytes key, Bytes with = {}) {
    region::Request request;
    request.op = op;
    request.key = std::move(key);
    request.value = std::move(with);
    return world.send(other, std::move(request), "rconnec");
  };
  std::vector<uint64_t> reads;
  for (int i = 0; i < 60; ++i) reads.push_back(send(Op::get, "large"));
  const uint64_t set = send(Op::set, "large", "b");
  const uint64_t last = send(Op::get, "large");
  REQUIRE(world.run_until([&] { return world.response(last).has_value(); }));
  for (const uint64_t read : reads) {
    REQUIRE(world.response(read));
    CHECK(world.response(read)->outcome == Outcome::done);
    CHECK((world.response(read)->value == value));  // megabytes are not to be printed
  }
  CHECK(world.response(set)->outcome == Outcome::done);
  CHECK((world.response(last)->value == "b"));
  size_t most = 0;
  for (const auto& [when, bytes] : sent) most = std::max(most, bytes);
  CHECK(most > 4 * kMiB);
  CHECK(most < 45 * kMiB);
}

TEST_CASE(
    "large reads: a node takes no answers, its reads wait and are refused, nobody else's are (hazard 62)",
    "[region]") {
  WorldOptions options;
  options.regions = 1;
  options.partitions = 1;
  World world(options);
  start(world);
  const Bytes first(8000, '1'), second(8000, '2');
  REQUIRE(world.set(world.node(0, 0), "k", first).outcome == Outcome::done);
  const NodeNumber coordinator = world.get(world.node(0, 0), "k").coordinator;
  const NodeNumber slow = world.node(0, coordinator == world.node(0, 0) ? 1 : 0);
  const auto read = [&](NodeNumber at) {
    region::Request request;
    request.op = Op::get;
    request.key = "k";
    request.r = 2;  // With an explicit quorum, the read is forwarded instead of using a barrier.
    return world.send(at, std::move(request), "rconnec");
  };
  world.unsent(coordinator, slow, 16 * kMiB);
  const uint64_t refused = read(slow);
  world.run_for(Duration::millis(100));
  REQUIRE_FALSE(world.response(refused));
  const Instant asked = world.now();
  CHECK(world.set(coordinator, "k", second).outcome == Outcome::done);
  CHECK(world.get(coordinator, "k").value == second);
  CHECK(world.now() - asked < Duration::millis(50));
  REQUIRE(world.run_until([&] { return world.response(refused).has_value(); }, Duration::seconds(1)));
  CHECK(world.response(refused)->code == Errc::busy);

  const uint64_t answered = read(slow);
  world.run_for(Duration::millis(100));
  REQUIRE_FALSE(world.response(answered));
  world.unsent(coordinator, slow, 0);
  REQUIRE(world.run_until([&] { return world.response(answered).has_value(); }, Duration::millis(10)));
  CHECK(world.response(answered)->value == second);
}

TEST_CASE(
    "large reads: they have waited for a conditional write or another region, they leave a few at a time "
    "(G9)",
    "[region]") {
  const bool for_region = GENERATE(false, true);
  WorldOptions options;
  options.regions = 2;
  options.nodes = options.n = options.r = options.w = 1;
  options.partitions = 1;
  options.memtable_bytes = 64 * kMiB;
  World world(options);
  start(world);
  const NodeNumber eu = world.node(0, 0), us = world.node(1, 0);
  REQUIRE(world.set(eu, "large", Bytes(2 * kMiB, 'a')).outcome == Outcome::done);
  world.run_for(Duration::seconds(2));
  atolldb::testing::Session session{world, {}};
  if (for_region) {
    session.take(us, world.call(us, session.request(Op::set, "elsewhere")));
  } else {
    region::Request conditional = session.request(Op::append, "large");
    conditional.value = "b";
    world.send(eu, std::move(conditional));
  }
  std::vector<uint64_t> reads;
  for (int i = 0; i < 40; ++i) reads.push_back(world.send(eu, session.request(Op::get, "large"), "rconnec"));
  const uint64_t set = world.send(eu, session.request(Op::set, "large"), "rconnec");
  REQUIRE(world.run_until([&] { return world.response(reads.front()).has_value(); }));
  CHECK_FALSE(world.response(reads.back()).has_value());
  REQUIRE(world.run_until([&] { return world.response(set).has_value(); }));
  for (const uint64_t read : reads) CHECK(world.response(read).value().value.size() >= 2 * kMiB);
}

TEST_CASE("large answers: many wait for confirmations, others do so for a moment", "[region]") {
  LargeAnswers answers;
  const Instant begin{Duration::seconds(100).ns};
  const NodeNumber client{}, peer{2};
  const uint64_t first = answers.add(begin, 31 * kMiB);
  CHECK_FALSE(answers.are_many(begin, client, 0));
  const uint64_t second = answers.add(begin, 2 * kMiB);
  CHECK(answers.are_many(begin, client, 0));
  CHECK(answers.are_many(begin, peer, 0));
  answers.remove(second, 2 * kMiB);
  CHECK_FALSE(answers.are_many(begin, peer, 0));

  answers.add(begin, 2 * kMiB);
  const Instant later = begin + Duration::seconds(1);  // whoever is to confirm is away
  CHECK_FALSE(answers.are_many(later, client, 0));
  answers.add(later, kMiB);
  answers.remove(first, 31 * kMiB);  // of another time
  CHECK(answers.waiting() == 3 * kMiB);
  answers.add(later, 31 * kMiB);
  CHECK(answers.are_many(later, client, 0));
}

TEST_CASE("large answers: a link has much to send, only reads for its node wait", "[region]") {
  LargeAnswers answers;
  const NodeNumber client{}, peer{2}, other{3};
  answers.set_unsent(peer, 15 * kMiB);
  CHECK_FALSE(answers.are_many({}, peer, 0));
  answers.set_unsent(peer, 16 * kMiB);
  CHECK(answers.are_many({}, peer, 0));
  CHECK_FALSE(answers.are_many({}, other, 0));
  CHECK_FALSE(answers.are_many({}, client, 0));
  answers.set_unsent(peer, 0);
  CHECK_FALSE(answers.are_many({}, peer, 0));
  CHECK(answers.are_many({}, client, 32 * kMiB));
}

TEST_CASE("large answers: clients have much to read, large reads wait only while they make progress",
          "[region]") {
  LargeAnswers answers;
  const auto has_room = [&](int64_t second, size_t unread) {
    answers.set_unread(unread);
    answers.tick(Instant{} + Duration::seconds(second));
    return answers.has_room();
  };
  CHECK(has_room(1, 144 * kMiB));  // One connection can hold this much.
  CHECK_FALSE(has_room(2, 200 * kMiB));
  CHECK_FALSE(has_room(3, 199 * kMiB));
  CHECK(has_room(4, 199 * kMiB));
}

// Hazard 86. All of them stand in one row, an update that replaces them takes them along, and an exchange
// brings them in one frame.
TEST_CASE(
    "large values: written at one key in four regions at a time, they are told, replaced and fetched"
    " (hazard 86)",
    "[region][wan][.large]") {
  WorldOptions options;
  options.regions = 4;
  options.nodes = options.n = options.r = options.w = 1;
  options.partitions = 1;
  World world(options);
  atolldb::testing::start(world);
  for (uint32_t a = 0; a < 4; ++a)
    for (uint32_t b = 0; b < a; ++b) world.cut(world.node(a, 0), world.node(b, 0));
  for (uint32_t i = 0; i < 4; ++i)
    REQUIRE(
        world.set(world.node(i, 0), "k", Bytes(crdt::kValueBytesMax, static_cast<char>('a' + i))).outcome ==
        Outcome::done);
  const auto converge = [&] {
    world.run_for(Duration::seconds(5));  // before all rows are compared, which takes long
    atolldb::testing::require_converged(world);
  };
  world.heal();
  converge();
  const NodeNumber begins_again = world.node(3, 0);
  world.kill(begins_again);
  world.wipe(begins_again);
  world.start(begins_again);
  converge();
  CHECK(world.get(begins_again, "k").value.size() == crdt::kValueBytesMax);
  REQUIRE(world.set(world.node(0, 0), "k", "small").outcome == Outcome::done);
  REQUIRE(world.run_until([&] { return world.get(begins_again, "k").value == "small"; }));
}
