#include "region/core/routing/parked_requests.h"

#include <catch2/catch.hpp>

#include "region/core/operations/reply_sizes.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Job;
using region::Op;
using region::Placed;

namespace {
struct Parked : CoordinatorRig {
  Job job(uint64_t turn, uint16_t of = 0, NodeNumber via = {}) const {
    Job out;
    out.to.turn = turn;
    out.to.via = via;
    out.to.correlation = turn;
    out.partition = PartitionId{of};
    out.deadline = node.now.monotonic + Duration::seconds(5);
    return out;
  }
  void pass(Duration time) {
    node.now.monotonic = node.now.monotonic + time;
    parked.expire();
  }
  // Places all but those of `blocked`, and returns the turns of the others in their order.
  std::vector<uint64_t> retry(std::optional<PartitionId> blocked = std::nullopt) {
    std::vector<uint64_t> turns;
    parked.retry([&](Job& job) {
      if (job.partition == blocked) return Placed::no_room;
      turns.push_back(std::exchange(job, {}).to.turn);
      return Placed::yes;
    });
    return turns;
  }

  region::ParkedRequests parked{node, node.work};
};
using Turns = std::vector<uint64_t>;
}  // namespace

TEST_CASE("parked requests: there is room again, they go in the order in which they came", "[region]") {
  Parked at;
  for (const auto& [turn, partition] : {std::pair(3, 1), {1, 0}, {4, 0}, {2, 1}})
    at.parked.add(at.job(static_cast<uint64_t>(turn), static_cast<uint16_t>(partition)));
  CHECK(at.parked.size() == 4);
  CHECK(at.retry() == Turns{1, 2, 3, 4});
  CHECK(at.parked.size() == 0);
  CHECK(at.node.work.load.parked_bytes == 0);
}

TEST_CASE("parked requests: the first of a lane cannot go, it holds up its own lane only", "[region]") {
  Parked at;
  at.parked.add(at.job(1, 0));
  at.parked.add(at.job(2, 0));
  at.parked.add(at.job(3, 1));
  at.parked.add(at.job(4, 0, at.second));
  CHECK(at.retry(PartitionId{0}) == Turns{3});
  CHECK(at.parked.size() == 3);
  CHECK(at.parked.blocked_by(at.job(5, 0)) == Placed::no_room);
  CHECK_FALSE(at.parked.blocked_by(at.job(5, 1)));
  CHECK(at.retry() == Turns{1, 2, 4});
}

TEST_CASE("parked requests: a read has to wait for large replies, only its key waits with it", "[region]") {
  Parked at;
  for (const uint64_t turn : Turns{1, 2, 3}) {
    Job job = at.job(turn);
    job.key_hash = turn == 2 ? 20 : 10;
    at.parked.add(std::move(job));
  }
  at.parked.retry([](Job& job) { return job.to.turn == 1 ? Placed::answers : Placed::yes; });
  CHECK_FALSE(at.parked.blocked_by(at.job(4)));
  CHECK(at.retry() == Turns{1, 3});
}

TEST_CASE("parked requests: a write comes back, a later read of its key stays behind it", "[region]") {
  Parked at;
  Job write = at.job(1), read = at.job(2);
  write.request = {.op = Op::set, .key = Key("k", 0)};
  read.key_hash = at.topology.placement.place(write.request.key).hash;
  at.parked.add(std::move(read), Placed::answers);
  at.parked.add(region::job_of(at.topology.placement, {write.to, write.request, write.deadline}));
  at.parked.retry([](Job& job) { return job.to.turn == 1 ? Placed::no_room : Placed::yes; });
  CHECK(at.retry() == Turns{1, 2});
}

TEST_CASE("parked requests: a partition is retried, its paused keys are retried too", "[region]") {
  Parked at;
  at.parked.add(at.job(1), Placed::answers);
  at.parked.add(at.job(2, 1), Placed::answers);
  at.parked.add(at.job(3, 0, at.second), Placed::answers);
  at.parked.retry(PartitionId{0}, false, [](Job&) { return Placed::yes; });
  CHECK(at.retry() == Turns{2, 3});
}

TEST_CASE("parked requests: a dump waits for large replies, polls and frontiers do not", "[region]") {
  Parked at;
  Job dump = at.job(1), poll = at.job(2);
  dump.request.op = Op::dump;
  poll.request.op = GENERATE(Op::track, Op::frontier);
  CHECK_FALSE(region::has_small_reply(at.node, at.partition, dump.request));
  CHECK(region::has_small_reply(at.node, at.partition, poll.request));
  at.parked.add(std::move(dump), Placed::answers);
  CHECK_FALSE(at.parked.blocked_by(poll));
}

TEST_CASE("parked requests: one is handed back while it is placed, it is not tried again at once",
          "[region]") {
  Parked at;
  at.parked.add(at.job(1));
  int tries = 0;
  at.parked.retry([&](Job& job) {
    ++tries;
    at.parked.add(std::move(job));
    return Placed::yes;
  });
  CHECK(tries == 1);
  CHECK(at.parked.size() == 1);
}

TEST_CASE("parked requests: their deadline passes, they are rejected and told what they waited for",
          "[region]") {
  for (const auto& [why, said] : {std::pair(Placed::nobody, "has no coordinator"),
                                  {Placed::no_room, "checkpoints do not keep up"},
                                  {Placed::answers, "large replies"}}) {
    Parked at;
    at.parked.add(at.job(1), why);
    const Duration most = why == Placed::answers ? Duration::millis(700) : Duration::seconds(5);
    at.pass(most - Duration::millis(1));
    CHECK(at.answers().empty());
    at.pass(Duration::millis(1));
    const auto answers = at.answers();
    REQUIRE(answers.size() == 1);
    CHECK(answers[0].outcome == region::Outcome::rejected);
    CHECK(answers[0].message.find(said) != Bytes::npos);
    CHECK(at.parked.size() == 0);
  }
}

TEST_CASE("parked requests: too many bytes wait, the next one is told to come again", "[region]") {
  Parked at;
  Job large = at.job(1);
  large.request.value = Bytes(40u << 20, 'x');
  Job next = large;
  next.to.turn = 2;
  at.parked.add(std::move(large));
  CHECK(at.answers().empty());
  at.parked.add(std::move(next));
  const auto answers = at.answers();
  REQUIRE(answers.size() == 1);
  CHECK(answers[0].code == Errc::busy);
  CHECK(at.parked.size() == 1);
}

TEST_CASE("parked requests: one waits for large answers again, its time for that begins anew", "[region]") {
  Parked at;
  const auto retry = [&](Placed why) { at.parked.retry([&](Job&) { return why; }); };
  at.parked.add(at.job(1), Placed::answers);
  at.pass(Duration::millis(600));
  retry(Placed::nobody);
  at.pass(Duration::millis(600));
  retry(Placed::answers);
  at.pass(Duration::millis(600));
  CHECK(at.answers().empty());
  at.pass(Duration::millis(200));
  CHECK(at.answers().size() == 1);
}
