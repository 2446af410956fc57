#include "region/core/quorum/progress_reports.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Progress;

namespace {
crdt::DotSet only(const Dot& dot) {
  crdt::DotSet out;
  out.insert(dot);
  return out;
}

struct ReportsRig : CoordinatorRig {
  explicit ReportsRig(uint32_t regions = 2) : CoordinatorRig(regions) { tell(); }  // the first one tells all
  std::vector<std::pair<NodeNumber, Progress>> tell(Duration after = Duration::millis(100)) {
    node.now.monotonic = node.now.monotonic + after;
    reports.tick();
    return sent<Progress>();
  }
  bool can_skip_tick() const { return reports.next_tick(false) > term.now(); }
  void settle(const Dot& update) {
    enter(update, "k");
    partition.mark_committed(update);
    reports.note_committed(update.actor);
  }
  void hold_everywhere(const Dot& update) {
    if (partition.conditional.find_pending(update) == nullptr) enter(update, "k");
    quorum.note_durable(update);
    acknowledge(second, update);
    acknowledge(third, update);
    reports.note_acknowledged();
  }

  const Dot other{{second, 1, 1}, 1}, foreign{{NodeNumber{11}, 1, 1}, 1};
  region::ProgressReports reports{term};
};
}  // namespace

TEST_CASE("progress reports: updates of an actor were settled, replicas hear of that actor alone",
          "[region]") {
  ReportsRig at;
  at.settle(at.other);
  CHECK(at.tell().size() == 2);
  at.settle(at.dot);
  const auto told = at.tell();
  REQUIRE(told.size() == 2);
  CHECK(told[0].second.committed == only(at.dot));
  CHECK_FALSE(told[0].second.whole);
  CHECK(told[0].second.number == 3);
  CHECK(at.reports.idle());
  CHECK(at.tell().empty());
}

TEST_CASE("progress reports: a replica has missed one, it hears everything and the others nothing",
          "[region]") {
  ReportsRig at;
  at.settle(at.other);
  at.settle(at.dot);
  at.partition.remote.cover(RegionId{1}, {7});
  at.tell();
  at.quorum.find(at.third)->progress_whole = true;
  const auto told = at.tell();
  REQUIRE(told.size() == 1);
  CHECK(told[0].first == at.third);
  CHECK(told[0].second.whole);
  CHECK(told[0].second.committed == at.partition.commits.committed());
  CHECK(told[0].second.covered.size() == 1);
}

TEST_CASE("progress reports: ordinary updates are told after 100 ms, a conditional write after 10",
          "[region]") {
  ReportsRig at;
  at.settle(at.dot);
  CHECK(at.tell(Duration::millis(99)).empty());
  at.reports.note_carried_out(at.dot, 100);
  CHECK(at.tell(Duration::millis(0)).size() == 2);
  at.settle(at.other);
  at.reports.note_carried_out(at.other, 100);
  CHECK(at.tell(Duration::millis(9)).empty());
  CHECK(at.tell(Duration::millis(1)).size() == 2);
}

TEST_CASE("progress reports: many partitions are busy, a few small conditional writes share a report",
          "[region]") {
  ReportsRig at;
  at.node.work.load.busy_partitions = 1000;
  at.settle(at.dot);
  at.reports.note_carried_out(at.dot, 100);
  CHECK(at.tell(Duration::millis(99)).empty());
  CHECK(at.can_skip_tick());
  SECTION("100 ms have passed") { at.node.now.monotonic = at.node.now.monotonic + Duration::millis(1); }
  SECTION("a large write follows") { at.reports.note_carried_out(at.other, 16U << 10); }
  SECTION("a replica asks for a report") { at.quorum.find(at.second)->progress_whole = true; }
  SECTION("many writes follow") {
    for (uint64_t counter = 1; counter < 16; ++counter)
      at.reports.note_carried_out({at.other.actor, counter}, 100);
  }
  CHECK_FALSE(at.can_skip_tick());
  CHECK(at.tell(Duration::millis(0)).size() == 2);
  CHECK_FALSE(at.can_skip_tick());  // The next tick lets the partition rest.
}

TEST_CASE("progress reports: the next report is 400 ms away, a tick is due after 100 ms", "[region]") {
  ReportsRig at;
  at.settle(at.dot);
  CHECK_FALSE(at.can_skip_tick());  // Few partitions are busy.
  at.node.work.load.busy_partitions = 1000;
  CHECK(at.can_skip_tick());
  at.node.now.monotonic = at.node.now.monotonic + Duration::millis(100);
  CHECK_FALSE(at.can_skip_tick());
}

TEST_CASE("progress reports: every replica has an update, it is confirmed when other regions have it, too",
          "[region]") {
  ReportsRig at;
  at.hold_everywhere(at.dot);
  auto told = at.tell();
  REQUIRE(told.size() == 2);
  CHECK(told[0].second.confirmed.empty());
  CHECK(told[0].second.applied == only(at.dot));
  at.partition.remote.set_have(only(at.dot));
  told = at.tell();
  REQUIRE(told.size() == 2);
  CHECK(told[0].second.applied.empty());
  CHECK(told[0].second.confirmed == only(at.dot));
  CHECK(at.partition.backlog.confirmed() == only(at.dot));
}

TEST_CASE("progress reports: every replica has an update, other regions are not asked about their own",
          "[region]") {
  ReportsRig at;
  at.hold_everywhere(at.foreign);
  CHECK(at.tell().size() == 2);
  CHECK(at.partition.backlog.confirmed() == only(at.foreign));
}

TEST_CASE("progress reports: there is one region, what its replicas have is confirmed", "[region]") {
  ReportsRig at(1);
  at.hold_everywhere(at.dot);
  CHECK(at.tell().size() == 2);
  CHECK(at.partition.backlog.confirmed() == only(at.dot));
}

TEST_CASE("progress reports: the own log has a verdict but not the outcome, the write is not confirmed",
          "[region]") {
  ReportsRig at(1);
  at.enter(at.dot, "k", region::Verdict::absent);
  at.hold_everywhere(at.dot);
  SECTION("it is not carried out") {}
  SECTION("the outcome is not synced") {
    REQUIRE(at.partition.carry_out(at.dot));
    at.reports.note_carried_out(at.dot, 100);
  }
  at.tell();
  CHECK(at.partition.backlog.confirmed().empty());
  CHECK(at.partition.commits.applied_by_quorum().empty());
  if (at.partition.conditional.find_pending(at.dot) != nullptr) return;
  at.node.journal.durable = at.store.log_end();
  at.tell();
  CHECK(at.partition.backlog.confirmed() == only(at.dot));
}

TEST_CASE("progress reports: nothing new is confirmed, the next checkpoint has nothing new to keep",
          "[region]") {
  ReportsRig at;
  at.hold_everywhere(at.foreign);
  at.tell();
  at.partition.note_checkpoint({});
  at.partition.remote.set_have({});
  at.tell();
  CHECK_FALSE(at.partition.dirty());
}

TEST_CASE("progress reports: more of another region is covered, replicas hear up to which stamp",
          "[region]") {
  ReportsRig at;
  at.partition.remote.cover(RegionId{1}, {7});
  at.reports.note_covered();
  const auto told = at.tell();
  REQUIRE(told.size() == 2);
  REQUIRE(told[0].second.covered.size() == 1);
  CHECK(told[0].second.covered[0].second == crdt::Hlc{7});
}

TEST_CASE("progress reports: a replica is away, it is told everything when it is back", "[region]") {
  ReportsRig at;
  at.quorum.find(at.third)->progress_whole = true;
  at.hear_nobody();
  at.hear(at.second, true);
  CHECK(at.tell().empty());
  at.hear(at.third, true);
  CHECK(at.tell().size() == 1);
}
