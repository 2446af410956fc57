#include "region/core/scheduler/key_waits.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Op;
using region::Outcome;
using region::Verdict;

namespace {
using Numbers = std::vector<uint64_t>;

// Requests are known by their numbers.
struct KeyWaitsRig : CoordinatorRig {
  bool hold(uint64_t number, Op op = Op::set, bool stale = false, BytesView key = "k") {
    region::Request request;
    request.op = op;
    request.key = Key(key);
    region::ReplyTo to;
    to.correlation = number;
    return waits.hold(request, to, deadline, stale);
  }
  Numbers run() {
    Numbers out;
    waits.run([&](const auto&, const region::ReplyTo& to, Instant) { out.push_back(to.correlation); });
    return out;
  }
  void settle(const Dot& update, BytesView key = "k") {
    REQUIRE(partition.carry_out(update));
    partition.mark_committed(update);
    waits.note_committed(Bytes(key));
  }
  void expire(Instant now) { waits.expire(Errc::timeout, "late", now); }

  Instant deadline = node.now.monotonic + Duration::seconds(5);
  region::Verdicts verdicts{node, node.work, partition, quorum, epoch};
  region::KeyWaits waits{node, node.work, partition, quorum, verdicts, replies};
};
}  // namespace

TEST_CASE("key waits: a conditional write of the key is not settled, others run behind it in order",
          "[region]") {
  KeyWaitsRig at;
  CHECK_FALSE(at.hold(1));
  at.enter(at.dot, "k", Verdict::absent);
  CHECK_FALSE(at.hold(2, Op::set, false, "other"));
  CHECK(at.hold(3));
  CHECK(at.hold(4, Op::get));
  CHECK(at.run().empty());
  at.settle(at.dot);
  CHECK(at.run() == Numbers{3, 4});
  CHECK(at.waits.empty());
  CHECK(at.node.work.load.waiting == 0);
  CHECK(at.node.work.load.blocked_bytes == 0);
}

TEST_CASE("key waits: the next one is a conditional write again, the rest waits on", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  for (const uint64_t number : {1, 2, 3}) REQUIRE(at.hold(number));
  at.settle(at.dot);
  const Dot next{at.dot.actor, 2};
  Numbers ran;
  at.waits.run([&](const auto&, const region::ReplyTo& to, Instant) {
    ran.push_back(to.correlation);
    at.enter(next, "k", Verdict::present);
  });
  CHECK(ran == Numbers{1});
  at.settle(next);
  CHECK(at.run() == Numbers{2, 3});
}

TEST_CASE("key waits: too few replicas for a write, it begins when they are there", "[region]") {
  KeyWaitsRig at;
  at.hear(at.second, false);
  at.hear(at.third, false);
  CHECK_FALSE(at.hold(1, Op::get));
  CHECK(at.hold(2));
  CHECK(at.hold(3, Op::get));              // it has to see the write
  CHECK_FALSE(at.hold(4, Op::get, true));  // a stale read does not
  CHECK(at.run().empty());
  at.hear(at.second, true);
  CHECK(at.run() == Numbers{2, 3});
}

TEST_CASE("key waits: replicas go while a write waits for something else, it begins when they are back",
          "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  REQUIRE(at.hold(1));
  at.hear(at.second, false);
  at.hear(at.third, false);
  at.settle(at.dot);
  CHECK(at.run().empty());
  at.hear(at.second, true);
  CHECK(at.run() == Numbers{1});
}

TEST_CASE("key waits: what a conditional write has to follow is not settled, it waits", "[region]") {
  KeyWaitsRig at;
  crdt::DotSet before;
  before.insert(at.dot);
  at.partition.backlog.journalled.join("k", before);
  CHECK_FALSE(at.hold(1));
  CHECK_FALSE(at.hold(2, Op::append, false, "other"));
  CHECK(at.hold(3, Op::append));
  CHECK(at.run().empty());
  at.partition.mark_committed(at.dot);
  CHECK(at.run() == Numbers{3});
}

TEST_CASE("key waits: conditional writes of 2 MiB are not settled, the next one waits", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "large", Verdict::absent, at.epoch, Bytes(2u << 20, 'x'));
  CHECK_FALSE(at.hold(1));
  CHECK(at.hold(2, Op::append));
  CHECK(at.run().empty());
  at.settle(at.dot, "large");
  CHECK(at.run() == Numbers{2});
}

TEST_CASE("key waits: writes of several keys and kinds wait for room, the oldest gets it", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "large", Verdict::absent, at.epoch, Bytes(2U << 20, 'x'));
  REQUIRE(at.hold(1, Op::append, false, "z"));
  REQUIRE(at.hold(2, Op::lpush, false, "list"));
  REQUIRE(at.hold(3, Op::append, false, "b"));
  at.settle(at.dot, "large");
  CHECK(at.run() == Numbers{1});
  CHECK(at.hold(4, Op::append, false, "a"));
  CHECK_FALSE(at.hold(5, Op::get, false, "read"));
  const Key list = at.waits.take_due().value();
  REQUIRE(at.waits.next_ready(list) != nullptr);
  CHECK(at.waits.take_first(list).to.correlation == 2);
  at.waits.end_turn(list);
  CHECK(at.run() == Numbers{3, 4});
  CHECK_FALSE(at.hold(6, Op::append));
}

TEST_CASE("key waits: two conditional writes of a key are settled at once, what is behind runs once",
          "[region]") {
  KeyWaitsRig at;
  const Dot next{at.dot.actor, 2};
  at.enter(at.dot, "k", Verdict::absent);
  at.enter(next, "k", Verdict::absent);
  REQUIRE(at.hold(1));
  at.settle(at.dot);
  at.settle(next);
  CHECK(at.run() == Numbers{1});
}

TEST_CASE("key waits: a takeover's verdicts lack replicas, every key waits for them", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  at.verdicts.begin();
  CHECK(at.hold(1, Op::get, false, "other"));
  CHECK(at.run().empty());
  at.quorum.note_durable(at.dot);
  at.acknowledge(at.second, at.dot);
  CHECK(at.run() == Numbers{1});
}

TEST_CASE("key waits: an exchange is being merged, nothing runs", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  REQUIRE(at.hold(1));
  at.settle(at.dot);
  storage::Batch batch;
  at.partition.staging.begin({});
  at.partition.staging.add("first", false, batch);
  at.partition.staging.add("last", true, batch);
  at.partition.unstage(batch);
  CHECK(at.run().empty());
  at.partition.unstage(batch);
  CHECK(at.run() == Numbers{1});
}

TEST_CASE("key waits: the deadline passes, it is rejected and what it held up runs", "[region]") {
  KeyWaitsRig at;
  at.hear(at.second, false);
  at.hear(at.third, false);
  REQUIRE(at.hold(1));
  const Instant first = at.deadline;
  at.deadline = first + Duration::seconds(1);
  REQUIRE(at.hold(2, Op::get));
  at.expire(first + Duration::millis(-1));
  CHECK(at.answers().empty());
  at.expire(first);
  const auto answers = at.answers();
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].correlation == 1);
  CHECK(answers[0].outcome == Outcome::rejected);
  CHECK(at.run() == Numbers{2});
}

TEST_CASE("key waits: an increment that may have been counted is late, it is asked about again", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  region::ReplyTo to;
  to.unsure = true;
  REQUIRE(at.waits.hold({.op = Op::add, .key = "k"}, to, at.deadline, false));
  at.expire(at.deadline);
  CHECK(at.answers().empty());
  CHECK(at.node.work.effects.given_back() == 1);
}

TEST_CASE("key waits: one finds no room and is sent back, those behind it follow in order", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  for (const uint64_t number : {1, 2, 3}) REQUIRE(at.hold(number));
  at.settle(at.dot);
  at.waits.run([&](const region::Request& request, const region::ReplyTo& to, Instant deadline) {
    at.node.work.effects.give_back(to, request, deadline);
  });
  Numbers returned;
  for (const auto& one : at.node.work.effects.take_returned()) returned.push_back(one.to.correlation);
  CHECK(returned == Numbers{1, 2, 3});
  CHECK(at.waits.empty());
  CHECK(at.node.work.load.waiting == 0);
}

TEST_CASE("key waits: too much waits at the node, the next request is refused", "[region]") {
  KeyWaitsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  at.node.work.load.blocked_bytes = 64u << 20;
  CHECK(at.hold(1));
  const auto answers = at.answers();
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].code == Errc::busy);
  CHECK(at.waits.empty());
}
