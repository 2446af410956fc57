// Who coordinates on this node, apart from what a coordinator does.

#include "region/core/coordinator/coordinators.h"

#include <catch2/catch.hpp>

#include "crdt/types/strings/strings.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;

namespace {
struct Keeper : CoordinatorRig {
  Keeper() {
    node.own.standing = region::Standing::vote;
    node.own.joining = false;
    held.hold_own();
  }
  region::Partition& own() { return *held.wake(PartitionId{0}); }

  int hurried = 0, returned = 0;
  region::Fitness fitness{node, node.peers};
  region::HeldPartitions held{node, node.work, node.journal, node.held, [this] { ++hurried; }};
  region::Coordinators coordinators{node, node.work, fitness, held, [this] { ++returned; }};
};
}  // namespace

TEST_CASE("held partitions: whoever takes one wakes it, once until it has been looked at", "[region]") {
  Keeper at;
  CHECK(at.held.all().size() == 1);
  CHECK(at.held.peek(PartitionId{0}) != nullptr);
  CHECK(at.held.all_rest());
  at.held.wake(PartitionId{0});
  at.held.wake(PartitionId{0});
  CHECK(at.hurried == 1);
  CHECK_FALSE(at.held.all_rest());
  const auto awake = at.held.take_awake();
  REQUIRE(awake.size() == 1);
  awake[0]->is_awake = false;
  at.held.wake_all();
  CHECK(at.hurried == 2);
  CHECK(at.held.wake(PartitionId{9999}) == nullptr);
}

TEST_CASE("coordinators: one that others have gone past is let go of, and gives back what it had",
          "[region]") {
  Keeper at;
  at.coordinators.take_over(at.own());
  const region::Coordinator* coordinator = at.coordinators.peek(PartitionId{0});
  REQUIRE(coordinator != nullptr);
  CHECK(coordinator->epoch().node == at.self);
  CHECK_FALSE(at.coordinators.waits_for(PartitionId{0}).empty());  // nobody has promised anything
  at.own().epochs.hear({coordinator->epoch().number + 1, at.second, 1});
  CHECK(at.coordinators.peek(PartitionId{0}) == nullptr);
  CHECK(at.returned == 0);  // The look-up has retired nobody.
  CHECK(at.own().coordinator() == coordinator);
  SECTION("when it is retired") { at.coordinators.retire_if_deposed(PartitionId{0}); }
  SECTION("before the next event") { CHECK(at.coordinators.wake(PartitionId{0}) == nullptr); }
  CHECK(at.returned == 1);
  CHECK(at.own().coordinator() == nullptr);
}

TEST_CASE("coordinators: one that is not deposed stays, and only an event wakes its partition", "[region]") {
  Keeper at;
  at.coordinators.take_over(at.own());
  for (region::Partition* partition : at.held.take_awake()) partition->is_awake = false;
  at.coordinators.retire_if_deposed(PartitionId{0});
  const region::Coordinator* coordinator = at.coordinators.peek(PartitionId{0});
  REQUIRE(coordinator != nullptr);
  CHECK(at.held.all_rest());
  CHECK(at.coordinators.wake(PartitionId{0}) == coordinator);
  CHECK_FALSE(at.held.all_rest());
}

TEST_CASE("coordinators: an update from elsewhere enters without one, and is known the second time",
          "[region]") {
  Keeper at;
  const Dot update{{at.second, 1, 1}, 1};
  const Bytes delta =
      crdt::encode(*crdt::strings::set(at.own().data(), "a", "v", update, crdt::Hlc{5})->delta);
  const region::Entry entry{crdt::Hlc{5}, {}, delta, at.epoch, region::Verdict::none, at.epoch};
  CHECK(at.coordinators.enter(PartitionId{0}, entry));
  CHECK(at.own().data().clock().contains(update));
  CHECK(at.coordinators.enter(PartitionId{0}, entry));
  at.fill_disk();
  const Dot later{{at.second, 1, 1}, 2};
  const Bytes more = crdt::encode(*crdt::strings::set(at.own().data(), "a", "w", later, crdt::Hlc{6})->delta);
  CHECK_FALSE(at.coordinators.enter(PartitionId{0},
                                    {crdt::Hlc{6}, {}, more, at.epoch, region::Verdict::none, at.epoch}));
}
