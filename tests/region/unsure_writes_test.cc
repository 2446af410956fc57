#include "region/core/routing/unsure_writes.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Job;
using region::Op;
using region::Placed;

namespace {
struct Unsure : CoordinatorRig {
  Job job(Op op, uint64_t turn, const Bytes& key = "k") const {
    Job out;
    out.request.op = op;
    out.request.key = key;
    out.to.client = "Rclient 1 " + Bytes(8, 'n');
    out.to.turn = turn;
    out.deadline = node.now.monotonic + Duration::seconds(5);
    return out;
  }
  void pass(Duration time) { node.now.monotonic = node.now.monotonic + time; }
  // Places the increments whose pause has ended, and returns them.
  std::vector<Job> retry() {
    std::vector<Job> out;
    increments.retry([&](Job& job) {
      out.push_back(std::move(job));
      return Placed::yes;
    });
    return out;
  }
  std::vector<uint64_t> released() {
    std::vector<uint64_t> turns;
    increments.release([&](Job&& job) { turns.push_back(job.to.turn); });
    return turns;
  }

  region::UnsureWrites increments{node, node.work};
};
}  // namespace

TEST_CASE("unsure increments: nobody can tell yet, it is asked about again and less often", "[region]") {
  Unsure at;
  at.increments.wait(at.job(Op::add, 1));
  CHECK(at.retry().empty());
  at.pass(Duration::millis(20));
  auto again = at.retry();
  REQUIRE(again.size() == 1);
  CHECK(again[0].unsure);
  CHECK(again[0].request.attempt == 2);
  at.increments.wait(std::move(again[0]));
  at.pass(Duration::millis(20));
  CHECK(at.retry().empty());
  at.pass(Duration::millis(20));
  CHECK(at.retry().size() == 1);
}

TEST_CASE("unsure increments: later requests of the same connection and key wait until it is decided",
          "[region]") {
  Unsure at;
  at.increments.wait(at.job(Op::add, 1));
  Job of_other = at.job(Op::get, 2);
  of_other.to.client[3] = 'X';
  CHECK_FALSE(at.increments.holds_back(of_other));
  CHECK_FALSE(at.increments.holds_back(at.job(Op::get, 2, "other key")));
  REQUIRE(at.increments.holds_back(at.job(Op::get, 2)));
  at.increments.hold(at.job(Op::get, 3));
  at.increments.hold(at.job(Op::set, 2));
  CHECK(at.released().empty());
  at.pass(Duration::seconds(1));
  const auto again = at.retry();
  CHECK(at.increments.holds_back(at.job(Op::get, 4)));  // it is in flight, and not decided
  at.increments.note_decided(again.at(0));
  CHECK(at.released() == std::vector<uint64_t>{2, 3});
  CHECK_FALSE(at.increments.holds_back(at.job(Op::get, 4)));
  CHECK(at.increments.size() == 0);
  CHECK(at.node.work.load.parked_bytes == 0);
}

TEST_CASE("unsure increments: two of a connection and key, the second does not overtake the first",
          "[region]") {
  Unsure at;
  at.increments.wait(at.job(Op::add, 1));
  at.pass(Duration::millis(10));
  at.increments.wait(at.job(Op::add, 2));
  at.pass(Duration::seconds(1));
  std::vector<uint64_t> tried;
  at.increments.retry([&](Job& job) {
    tried.push_back(job.to.turn);
    return Placed::nobody;
  });
  CHECK(tried == std::vector<uint64_t>{1});
  CHECK(at.increments.size() == 2);
}

TEST_CASE("unsure increments: the first is handed back at once, the second is not tried before it",
          "[region]") {
  Unsure at;
  at.increments.wait(at.job(Op::add, 1));
  at.increments.wait(at.job(Op::add, 2));
  at.pass(Duration::seconds(1));
  std::vector<uint64_t> tried;
  at.increments.retry([&](Job& job) {
    tried.push_back(job.to.turn);
    at.increments.wait(std::move(job));
    return Placed::yes;
  });
  CHECK(tried == std::vector<uint64_t>{1});
}

TEST_CASE("unsure increments: the first is on its way, the second follows in the same turn", "[region]") {
  Unsure at;
  at.increments.wait(at.job(Op::add, 1));
  at.increments.wait(at.job(Op::add, 2));
  at.pass(Duration::seconds(1));
  CHECK(at.retry().size() == 2);
}

TEST_CASE("unsure increments: another one comes as the first is decided, requests go on waiting",
          "[region]") {
  Unsure at;
  Job first = at.job(Op::add, 1), second = at.job(Op::add, 2);
  at.increments.wait(Job(first));
  at.increments.hold(at.job(Op::get, 3));
  first.unsure = second.unsure = true;
  at.increments.note_decided(first);
  at.increments.wait(at.job(Op::add, 2));
  CHECK(at.released().empty());
  CHECK_FALSE(at.increments.holds_back(second));  // it is what the others wait for
  at.increments.note_decided(second);
  at.increments.wait(at.job(Op::add, 4));
  at.increments.note_decided(second);  // decided twice before anybody was released
  CHECK(at.released() == std::vector<uint64_t>{3});
}

TEST_CASE("unsure increments: requests without a connection's order do not wait for each other", "[region]") {
  Unsure at;
  Job increment = at.job(Op::add, 1), read = at.job(Op::get, 2);
  increment.to.client = read.to.client = "C1";
  at.increments.wait(std::move(increment));
  CHECK_FALSE(at.increments.holds_back(read));
}

TEST_CASE("unsure increments: its deadline passes, it is unknown and the others are rejected", "[region]") {
  Unsure at;
  at.increments.wait(at.job(Op::add, 1));
  at.increments.hold(at.job(Op::get, 2));
  at.increments.expire();
  CHECK(at.answers().empty());
  at.pass(Duration::seconds(6));
  at.increments.expire();
  const auto answers = at.answers();
  REQUIRE(answers.size() == 2);
  CHECK(answers[0].outcome == region::Outcome::unknown);
  CHECK(answers[1].outcome == region::Outcome::rejected);
  CHECK(at.increments.size() == 0);
  CHECK(at.node.work.load.parked_bytes == 0);
}
