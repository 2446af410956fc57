#include "region/core/commit/pending_answers.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Outcome;

namespace {
struct Pending : CoordinatorRig {
  region::PendingAnswer read(uint32_t confirmations) const {
    region::PendingAnswer out;
    out.confirm = confirmations > 0;
    out.r = confirmations + 1;
    out.since = node.now.monotonic;
    out.deadline = node.now.monotonic + Duration::seconds(5);
    return out;
  }
  void pass(Duration time) {
    node.now.monotonic = node.now.monotonic + time;
    answers_waiting.expire();
  }

  bool asks() { return !node.work.effects.take_confirmations().empty(); }

  const Dot next{dot.actor, 2};
  region::PendingAnswers answers_waiting{node, node.work, partition, quorum, replies};
};
}  // namespace

TEST_CASE("pending answers: nothing to wait for, answered at once with its coordinator", "[region]") {
  Pending at;
  at.answers_waiting.add(at.read(0));
  const auto answers = at.answers();
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].outcome == Outcome::done);
  CHECK(answers[0].coordinator == at.self);
  CHECK(answers[0].epoch == at.epoch);
  CHECK(at.answers_waiting.empty());
}

TEST_CASE("pending answers: a read, answered by confirmations of a round that began after it", "[region]") {
  Pending at;
  at.quorum.find(at.second)->stands_round = 3;
  at.answers_waiting.add(at.read(1));
  CHECK(at.answers_waiting.confirmers().size() == 1);
  at.answers_waiting.serve();
  CHECK(at.answers().empty());  // the confirmation is older than the read
  at.answers_waiting.assign_round(4);
  at.answers_waiting.assign_round(5);  // for reads that began later
  at.answers_waiting.serve();
  CHECK(at.answers().empty());
  at.quorum.find(at.second)->stands_round = 4;
  at.answers_waiting.serve();
  CHECK(at.answers().size() == 1);
}

TEST_CASE("pending answers: a write, answered when it is settled", "[region]") {
  Pending at;
  at.enter(at.dot, "k");
  auto write = at.read(0);
  write.own = at.dot;
  at.answers_waiting.add(std::move(write));
  at.answers_waiting.serve();
  CHECK(at.answers().empty());
  at.partition.mark_committed(at.dot);
  at.answers_waiting.serve();
  CHECK(at.answers().size() == 1);
}

TEST_CASE("pending answers: a read, waits for the key's updates from before it and for no later one",
          "[region]") {
  Pending at;
  for (const Dot& update : {at.dot, at.next}) {
    at.enter(update, "k");
    auto read = at.read(0);
    read.of_key = at.partition.commits.uncommitted_of("k");
    read.up_to = at.partition.commits.last_entered();
    at.answers_waiting.add(std::move(read));
  }
  CHECK(at.answers().empty());
  for (const Dot& update : {at.dot, at.next}) {
    at.partition.mark_committed(update);
    at.answers_waiting.serve();
    CHECK(at.answers().size() == 1);
  }
}

TEST_CASE("pending answers: an exchange has brought updates, reads from then on wait until they are settled",
          "[region]") {
  Pending at;
  at.bring(at.dot, "k");
  at.answers_waiting.add(at.read(0));
  CHECK(at.answers().size() == 1);  // it began before
  auto read = at.read(0);
  read.bulk = true;
  at.answers_waiting.add(std::move(read));
  CHECK(at.answers().empty());
  at.partition.mark_committed(at.partition.data().clock());
  at.answers_waiting.serve();
  CHECK(at.answers().size() == 1);
}

TEST_CASE("pending answers: one of a session, tells the latest stamp that is settled", "[region]") {
  Pending at;
  at.answers_waiting.note_committed({7});
  auto read = at.read(0);
  read.session = true;
  at.answers_waiting.add(std::move(read));
  at.answers_waiting.add(at.read(0));
  const auto answers = at.answers();
  REQUIRE(answers.size() == 2);
  CHECK(answers[0].seen == 7);
  CHECK(answers[1].seen == 0);
}

TEST_CASE("pending answers: large answers fill the node, only large reads are refused", "[region]") {
  Pending at;
  at.node.work.answers.add(at.node.now.monotonic, 96u << 20);
  const auto add = [&](size_t bytes, bool write) {
    auto answer = at.read(1);
    answer.write = write;
    answer.response.value = Bytes(bytes, 'x');
    at.answers_waiting.add(std::move(answer));
    return at.answers().empty();
  };
  CHECK(add(4095, false));
  CHECK(add(4096, true));
  CHECK_FALSE(add(4096, false));
}

TEST_CASE("pending answers: more copies than W were asked for, answered when there are as many", "[region]") {
  Pending at;
  auto write = at.read(0);
  write.write = true;
  write.dot = at.dot;
  write.copies = 3;
  at.quorum.note_durable(at.dot);
  at.acknowledge(at.second, at.dot);
  at.answers_waiting.add(std::move(write));
  CHECK(at.answers().empty());
  at.acknowledge(at.third, at.dot);
  at.answers_waiting.serve();
  CHECK(at.answers().size() == 1);
}

TEST_CASE("pending answers: confirmations that are late, everybody is asked", "[region]") {
  Pending at;
  at.answers_waiting.add(at.read(1));
  CHECK(at.asks());
  at.answers_waiting.assign_round(1);
  CHECK(at.answers_waiting.confirmers().size() == 1);
  at.pass(Duration::millis(50));
  CHECK(at.answers_waiting.confirmers().size() == 1);
  at.pass(Duration::millis(100));
  CHECK(at.answers_waiting.confirmers().size() == 2);
  CHECK(at.asks());
}

TEST_CASE("pending answers: a write is late, nobody is asked for confirmations", "[region]") {
  Pending at;
  at.enter(at.dot, "k");
  auto write = at.read(0);
  write.own = at.dot;
  at.answers_waiting.add(std::move(write));
  at.pass(Duration::millis(101));
  CHECK_FALSE(at.asks());
}

TEST_CASE("pending answers: the deadline passes, a read is rejected and a write is unknown", "[region]") {
  Pending at;
  at.answers_waiting.add(at.read(1));
  auto write = at.read(1);
  write.write = true;
  at.answers_waiting.add(std::move(write));
  at.pass(Duration::seconds(4));
  CHECK(at.answers().empty());
  at.pass(Duration::seconds(1));
  const auto answers = at.answers();
  REQUIRE(answers.size() == 2);
  CHECK(answers[0].outcome == Outcome::rejected);
  CHECK(answers[1].outcome == Outcome::unknown);
  CHECK(at.node.work.load.waiting == 0);
}
