#include "region/core/upkeep.h"

#include <catch2/catch.hpp>

#include "crdt/types/counters/counters.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "region/core/replica/held_partitions.h"
#include "tests/crdt/clear.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Upkeep;

namespace {
struct Kept : CoordinatorRig {
  static constexpr size_t kElements = 6'000;  // more than one checkpoint lets go

  Kept() {
    node.own.joining = false;
    held.hold_own();
  }
  region::Partition& own() { return *held.wake(PartitionId{0}); }
  void merge(const crdt::Delta& delta, BytesView request_id = {}) {
    const crdt::Hlc stamp{own().stamp().value + 1};
    const Bytes bytes = crdt::encode(delta);
    REQUIRE(own().merge(epoch, {stamp, request_id, bytes}, delta) == region::Merged::merged);
    own().finish_merge();
    node.held.half_merged.clear();
  }
  // A large set is deleted: its rows go in steps.
  void begin_clear() {
    std::vector<Bytes> names;
    names.reserve(kElements);
    for (size_t i = 0; i < kElements; ++i) names.push_back(std::to_string(i));
    merge(*crdt::sets::add(own().data(), "s", {names.begin(), names.end()}, {dot.actor, 1}, {})->delta);
    merge(*crdt::clear_collections(own().data(), "s", {dot.actor, 2})->delta);
    REQUIRE(own().data().sweeping());
  }
  // How many steps the clear takes, up to a hundred.
  int steps() {
    int taken = 0;
    for (upkeep.tick(); own().data().sweeping() && taken < 100; ++taken) {
      upkeep.step();
      node.now.monotonic = node.now.monotonic + Upkeep::kSweepEvery;
    }
    return taken;
  }
  bool checkpoint_runs = false;
  region::HeldPartitions held{node, node.work, node.journal, node.held, [] {}};
  Upkeep upkeep{node,
                node.work,
                node.journal,
                node.held,
                held.all(),
                [this] { return checkpoint_runs; },
                [](const region::Partition&) {}};
};
}  // namespace

TEST_CASE("upkeep: a large clear is finished in steps, with time for requests between them", "[region]") {
  Kept at;
  at.begin_clear();
  at.upkeep.tick();
  CHECK_FALSE(at.upkeep.quiet());
  at.upkeep.step();
  CHECK(at.upkeep.next_step() > at.node.now.monotonic);
  CHECK(at.steps() >= static_cast<int>(Kept::kElements / at.node.clears.rows_a_step));
  CHECK_FALSE(at.own().data().sweeping());
  CHECK(at.upkeep.quiet());
}

TEST_CASE("upkeep: a large set is counted in steps, and its count is kept in the partition's state",
          "[region]") {
  Kept at;
  std::vector<Bytes> names(Kept::kElements);
  for (size_t i = 0; i < names.size(); ++i) names[i] = std::to_string(i);
  at.merge(
      *crdt::sets::add(at.own().data(), "s", {names.begin(), names.end()}, {at.dot.actor, 1}, {})->delta);
  int steps = 0;
  for (at.upkeep.tick(); at.own().data().counting() && steps < 100; ++steps) {
    at.node.now.monotonic = at.upkeep.next_step();
    at.upkeep.step();
  }
  CHECK(steps >= 5);
  REQUIRE_FALSE(at.own().data().counting());
  const Bytes counts = at.own().data().counts().encode();
  REQUIRE(at.own().restore(at.own().snapshot_state()(), 1));
  CHECK(at.own().data().counts().encode() == counts);
  CHECK(*crdt::sets::count(at.own().data(), "s") == Kept::kElements);

  at.node.held.damaged.insert(PartitionId{0});  // a count may have missed the damaged row
  REQUIRE(at.own().restore(at.own().snapshot_state()(), 1));
  CHECK(at.own().data().counting());
}

TEST_CASE("upkeep: a clear rests while the node does not know its data", "[region]") {
  Kept at;
  at.begin_clear();
  at.node.own.joining = true;
  CHECK(at.steps() == 100);
  at.node.own.joining = false;
  at.node.held.damaged.insert(PartitionId{0});
  CHECK(at.steps() == 100);
  at.node.held.damaged.clear();
  CHECK(at.steps() < 100);
}

TEST_CASE("upkeep: while a checkpoint runs, a clear leaves room to requests", "[region]") {
  Kept at;
  at.begin_clear();
  at.checkpoint_runs = true;
  CHECK(at.steps() == 100);
  at.upkeep.note_checkpoint();  // the next one has begun
  CHECK(at.steps() < 100);
}

TEST_CASE("upkeep: the node keeps more than a million request ids, the oldest are forgotten", "[region]") {
  Kept at;
  std::vector<Bytes> ids;
  for (uint64_t i = 1; i <= 3; ++i) {
    region::RequestId id;
    id.made_ms = i;
    ids.push_back(region::RequestIds::encode(id));
    at.merge(*crdt::counters::add(at.own().data(), "n", 1, {at.dot.actor, i}, {})->delta, ids.back());
  }
  at.upkeep.forget_surplus_ids();
  CHECK(at.own().request_ids.count() == 3);
  at.node.work.load.ids += region::RequestIds::kCountMax - 1;  // those of other partitions
  at.upkeep.forget_surplus_ids();
  CHECK(at.own().request_ids.count() == 1);
  CHECK_FALSE(at.own().request_ids.find(ids[1]));
  CHECK(at.own().request_ids.find(ids[2]));
}

TEST_CASE("upkeep: a baseline that found no room in the list is noted as soon as the list has drained",
          "[region]") {
  Kept at;
  region::Scrub scrub(at.node, at.node.work, at.node.journal, at.node.held, at.held.all());
  scrub.tick();  // The next round is hours away.
  region::OldBaselines& waiting = at.node.held.old_baselines;
  const Bytes other_row = crdt::row_key(crdt::key_prefix({}, "other"), crdt::total_row(at.dot.actor));
  while (waiting.size() < region::OldBaselines::kMax)
    waiting.note(other_row + std::to_string(waiting.size()), 1);
  at.merge(*crdt::counters::add(at.own().data(), "n", 1, {at.dot.actor, 1}, {})->delta);
  at.merge(*at.own().data().del("n", {at.dot.actor, 2}, {})->delta);
  const uint64_t checked = at.node.work.counted.rows_checked;
  scrub.tick();
  CHECK(at.node.work.counted.rows_checked == checked);

  const crdt::DotSet& clock = at.own().data().clock();
  waiting.gather({}, clock);
  REQUIRE(waiting.note_horizon({}, clock, clock, clock));
  REQUIRE(waiting.take({}, region::OldBaselines::kMax).size() == region::OldBaselines::kMax);
  scrub.tick();
  CHECK(waiting.size() == 1);
}

TEST_CASE("upkeep: a row's baseline is noted twice, only the latest note waits", "[region]") {
  region::OldBaselines waiting;
  for (const uint64_t which : {1U, 2U}) waiting.note(crdt::partition_begin({}), which);
  waiting.gather({}, {});
  REQUIRE(waiting.size() == 1);
  REQUIRE(waiting.note_horizon({}, {}, {}, {}));
  CHECK(waiting.take({}, 1).at(0).which == 2);
}

TEST_CASE("upkeep: the search of a partition whose baselines must wait leaves room for other partitions",
          "[region]") {
  region::OldBaselines waiting;
  const auto note = [&](PartitionId partition, size_t count) {
    const Bytes row = crdt::partition_begin(partition);
    for (size_t i = 0; i < count; ++i) waiting.note(row + std::to_string(i), 1);
  };
  constexpr PartitionId kBlocked{1}, kOther{2};
  constexpr size_t kOfBlocked = region::OldBaselines::kMax / 3;
  note(kBlocked, kOfBlocked - 1);
  waiting.gather(kBlocked, {});
  note(kOther, region::OldBaselines::kMax);
  note(kBlocked, 1);
  waiting.gather(kOther, {});
  REQUIRE(waiting.note_horizon(kOther, {}, {}, {}));
  REQUIRE_FALSE(waiting.take(kOther, region::OldBaselines::kMax).empty());

  REQUIRE(waiting.take_overflowed() == kBlocked);
  note(kBlocked, kOfBlocked);
  CHECK(waiting.size() == kOfBlocked);
  CHECK(waiting.take_overflowed() == kOther);
}

TEST_CASE("scrub: the node is busy, the scrub takes fewer steps and still finishes", "[region]") {
  const auto ticks_of_round = [](int64_t idle_percent) {
    constexpr size_t kRows = 4 * region::Scrub::kRowsAStep;
    Kept at;
    std::vector<Bytes> names;
    while (names.size() < kRows) names.push_back(std::to_string(names.size()));
    at.merge(
        *crdt::sets::add(at.own().data(), "s", {names.begin(), names.end()}, {at.dot.actor, 1}, {})->delta);
    int ticks = 0;
    at.node.host.idle_time = [&] { return Duration::micros(1 + 200 * idle_percent * ticks); };
    region::Scrub scrub(at.node, at.node.work, at.node.journal, at.node.held, at.held.all());
    for (; at.node.work.counted.rows_checked < kRows && ticks < 100; ++ticks) {
      scrub.tick();
      at.node.now.monotonic = at.node.now.monotonic + Duration::millis(20);
    }
    return ticks;
  };
  CHECK(ticks_of_round(90) == 4);
  CHECK(ticks_of_round(0) == 16);
}

namespace {
// Fills the partition with values of 100 kB, of which the scrub checks three in each step.
struct Scrubbed : Kept {
  static constexpr uint64_t kValues = 30, kValueBytes = 100'000;

  Scrubbed() {
    for (uint64_t i = 1; i <= kValues; ++i)
      merge(*crdt::strings::set(own().data(), std::to_string(i), Bytes(kValueBytes, 'v'), {dot.actor, i}, {})
                 ->delta);
  }
  void restart() {
    const Bytes state = own().snapshot_state()();
    node.held.sizes.clear();
    REQUIRE(own().restore(state, 1));
    scrub.emplace(node, node.work, node.journal, node.held, held.all());
  }
  // Runs an idle node's scrub for this long, and returns the number of rows that it has checked.
  uint64_t run_for(Duration time) {
    const uint64_t before = node.work.counted.rows_checked;
    const Instant end = node.now.monotonic + time;
    while (node.now.monotonic < end) {
      scrub->tick();
      node.now.monotonic = std::min({scrub->next_step(), node.now.monotonic + Duration::millis(100), end});
    }
    return node.work.counted.rows_checked - before;
  }
  std::optional<region::Scrub> scrub{std::in_place, node, node.work, node.journal, node.held, held.all()};
};
}  // namespace

TEST_CASE("scrub: the node is idle, the scrub checks up to 50 MB a second and then rests", "[region]") {
  Scrubbed at;
  CHECK(at.run_for(Duration::millis(29)) == Scrubbed::kValues / 2);
  CHECK(at.run_for(Duration::millis(32)) == Scrubbed::kValues / 2);
  CHECK(at.run_for(Duration::seconds(10)) == 0);
  at.node.now.monotonic = at.node.now.monotonic + region::Scrub::kEvery;
  CHECK(at.run_for(Duration::seconds(10)) == Scrubbed::kValues);
}

TEST_CASE("scrub: the node restarts after each step, the round ends and its results are kept", "[region]") {
  Scrubbed at;
  at.own().data().digests().forget_key_counts();
  for (uint64_t checked = 0; checked < Scrubbed::kValues; checked += 3) {
    REQUIRE_FALSE(at.own().data().digests().keys(0));
    REQUIRE(at.run_for(Duration::millis(1)) == 3);
    at.restart();
  }
  CHECK(at.own().data().digests().keys(0) == Scrubbed::kValues);
  CHECK(at.node.held.sizes.at({}).bytes > Scrubbed::kValues * Scrubbed::kValueBytes);
  CHECK(at.node.held.missing.empty());
}

TEST_CASE("scrub: an earlier process has begun a partition, this process also checks it wholly", "[region]") {
  Scrubbed at;
  const uint64_t begun = at.run_for(Duration::millis(10));
  at.restart();
  CHECK(at.run_for(Duration::seconds(10)) == 2 * Scrubbed::kValues - begun);
}
