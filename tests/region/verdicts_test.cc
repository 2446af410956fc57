#include "region/core/quorum/verdicts.h"

#include <catch2/catch.hpp>

#include "crdt/types/counters/counters.h"
#include "crdt/types/strings/strings.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Verdict;

namespace {
struct VerdictsRig : CoordinatorRig {
  // The verdict on a write that had `verdict` and comes after the takeover.
  Verdict late(Verdict verdict, const crdt::Delta& delta) {
    region::Entry entry;
    entry.verdict = verdict;
    entry.judged = epoch;
    verdicts.judge_late(entry, delta);
    CHECK(entry.judged == now);
    return entry.verdict;
  }
  crdt::Delta set(BytesView key) { return *crdt::strings::set(partition.data(), key, "v", fresh, {})->delta; }
  // Logs a write that waits, and that the takeover of `judged` has let hold.
  void find(const crdt::Delta& delta, const Epoch& judged, Verdict verdict = Verdict::unchanged) {
    const Bytes bytes = crdt::encode(delta);
    REQUIRE(partition.merge(epoch, {{}, {}, bytes, epoch, verdict, judged}, delta) == region::Merged::merged);
  }
  Verdict verdict() { return partition.conditional.find_pending(dot)->verdict; }

  const Epoch later{2, second, 1}, now{3, self, 1};  // both are above `epoch`
  const Dot next{dot.actor, 2}, fresh{{second, 1, 1}, 1};
  region::Verdicts verdicts{node, node.work, partition, quorum, now};
};
}  // namespace

TEST_CASE("verdicts: a late write, is superseded whatever its condition", "[region]") {
  VerdictsRig at;
  at.enter(at.dot, "there");
  CHECK(at.late(Verdict::absent, at.set("k")) == Verdict::superseded);
  CHECK(at.late(Verdict::present, at.set("there")) == Verdict::superseded);
  CHECK(at.late(Verdict::unchanged, at.set("k")) == Verdict::superseded);
}

TEST_CASE("verdicts: a rival holds under a higher epoch, a takeover supersedes the write", "[region]") {
  VerdictsRig at;
  at.enter(at.dot, "k", Verdict::unchanged);
  at.find(at.set("k"), at.later);
  REQUIRE(at.verdicts.judge_all());
  CHECK(at.verdict() == Verdict::superseded);
  CHECK(at.partition.conditional.find_pending(at.fresh)->verdict == Verdict::unchanged);
}

TEST_CASE("verdicts: a write with a higher epoch is no rival, both keep their verdicts", "[region]") {
  VerdictsRig at;
  crdt::Delta other = at.set("k");
  Verdict of_other = Verdict::unchanged;
  crdt::Delta write = *crdt::strings::set(at.partition.data(), "k", "v", at.dot, {})->delta;
  SECTION("it is of another key") { other = at.set("other"); }
  SECTION("it has seen the write") { other.contexts.front().insert(at.dot); }
  SECTION("the write has seen it") { write.contexts.front().insert(at.fresh); }
  SECTION("it has no context") {
    other = *crdt::counters::add(at.partition.data(), "k", 1, at.fresh, {})->delta;
  }
  SECTION("it is superseded") { of_other = Verdict::superseded; }
  at.find(write, at.epoch);
  at.find(other, at.later, of_other);
  REQUIRE(at.verdicts.judge_all());
  CHECK(at.verdict() == Verdict::unchanged);
  CHECK(at.partition.conditional.find_pending(at.fresh)->verdict == of_other);
}

TEST_CASE("verdicts: a write is carried out, the epoch of its verdict has entered", "[region]") {
  VerdictsRig at;
  at.find(at.set("k"), at.later);
  CHECK(at.partition.epochs.entered() == at.epoch);
  SECTION("the outbox has the write") {}
  SECTION("the outbox has lost it") { at.partition.backlog.clear(); }
  REQUIRE(at.partition.carry_out(at.fresh));
  CHECK(at.partition.epochs.entered() == at.later);
  const auto outcome = at.partition.backlog.read(at.partition.backlog.at(at.partition.backlog.begin()));
  REQUIRE(outcome);
  CHECK(outcome->entry().epoch == at.later);
}

TEST_CASE("verdicts: an outcome comes under a later epoch of its writer, its conflict is listed",
          "[region]") {
  VerdictsRig at;
  const crdt::Delta write = *crdt::strings::set(at.partition.data(), "k", "early", at.dot, {})->delta;
  at.enter(at.fresh, "k", Verdict::none, at.later);
  at.partition.mark_committed(at.fresh);
  const Bytes bytes = crdt::encode(write);
  const region::Entry outcome{at.partition.stamp(), {}, bytes, at.now, Verdict::absent, region::kFinal};
  REQUIRE(at.partition.merge(at.now, outcome, write) == region::Merged::merged);
  CHECK(at.partition.conflicts.is_watched(Key("k")));
}

TEST_CASE("verdicts: a write that may have been answered, keeps its verdict in a takeover", "[region]") {
  VerdictsRig at;
  at.enter(at.next, "k");
  at.enter(at.dot, "k", Verdict::absent);
  at.quorum.note_durable(at.dot);
  REQUIRE(at.verdicts.judge_all());
  CHECK(at.verdict() == Verdict::absent);
  CHECK(at.partition.conditional.find_pending(at.dot)->judged == at.now);
  CHECK_FALSE(at.quorum.own_durable().contains(at.dot));  // of the new verdict
}

TEST_CASE("verdicts: something entered after a write that nobody saw, a takeover supersedes that",
          "[region]") {
  VerdictsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  at.enter(at.next, "other", Verdict::none, at.later);
  REQUIRE(at.verdicts.judge_all());
  CHECK(at.verdict() == Verdict::superseded);
  CHECK(at.node.work.counted.superseded == 1);
}

TEST_CASE("verdicts: a takeover has no room in the log, it gives them later", "[region]") {
  VerdictsRig at;
  at.enter(at.dot, "k", Verdict::absent);
  at.enter(at.next, "k", Verdict::none, at.later);
  at.fill_disk();
  CHECK_FALSE(at.verdicts.judge_all());
  CHECK(at.node.work.counted.superseded == 0);
  at.free_disk();
  CHECK(at.verdicts.judge_all());
  CHECK(at.verdicts.judge_all());  // nothing is left to judge
  CHECK(at.verdict() == Verdict::superseded);
  CHECK(at.node.work.counted.superseded == 1);
}

TEST_CASE("verdicts: a takeover finds a superseded write, it is not counted again", "[region]") {
  VerdictsRig at;
  at.enter(at.dot, "k", Verdict::superseded);
  at.enter(at.next, "k", Verdict::none, at.later);
  REQUIRE(at.verdicts.judge_all());
  CHECK(at.verdict() == Verdict::superseded);
  CHECK(at.node.work.counted.superseded == 0);
}

TEST_CASE("verdicts: a takeover has found some, they are open until W logs have every one", "[region]") {
  VerdictsRig at;
  at.enter(at.dot, "carried out", Verdict::absent);
  REQUIRE(at.partition.carry_out(at.dot));
  at.enter(at.next, "k", Verdict::absent);
  at.enter({at.dot.actor, 3}, "without a condition");
  at.verdicts.begin();
  CHECK_FALSE(at.verdicts.all_held());
  CHECK(at.verdicts.missing() == 2);
  for (const Dot& update : {at.dot, at.next}) {
    CHECK_FALSE(at.verdicts.all_held());
    CHECK_FALSE(at.verdicts.may_tell_outcomes());
    CHECK(at.verdicts.opening_due() == nullptr);
    CHECK(at.verdicts.take_released().empty());
    at.quorum.note_durable(update);
    at.acknowledge(at.second, update);
  }
  CHECK(at.verdicts.missing() == 0);
  REQUIRE(at.verdicts.opening_due() != nullptr);
  at.verdicts.note_opening(at.fresh);
  CHECK(at.verdicts.opening_due() == nullptr);
  CHECK_FALSE(at.verdicts.may_tell_outcomes());
  at.quorum.note_durable(at.fresh);
  at.acknowledge(at.second, at.fresh);
  CHECK(at.verdicts.may_tell_outcomes());
  CHECK(at.verdicts.take_released() == std::vector{at.next});
  CHECK(at.verdicts.take_released().empty());
  CHECK_FALSE(at.verdicts.all_were_held());  // requests that wait have yet to be released
  CHECK(at.verdicts.all_held());
  CHECK_FALSE(at.verdicts.all_were_held());
  at.verdicts.note_all_held();
  CHECK(at.verdicts.all_were_held());
}
