#include <catch2/catch.hpp>

#include "region/core/quorum/watermarks.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using region::Raise;

namespace {
constexpr crdt::Hlc stamp_at(uint64_t ms) { return crdt::Hlc::from_wall(ms); }

struct MarkersRig : CoordinatorRig {
  MarkersRig() { partition.promise(epoch); }
  void sync() { node.work.out.open_gates(store.log_end()); }
  void raised(NodeNumber from, crdt::Hlc stamp) {
    markers->handle_raised(from, {partition.id, epoch, stamp});
  }
  // This log and the second replica's have the stamp: W are two.
  void raise(crdt::Hlc stamp) {
    sync();
    raised(second, stamp);
  }
  bool told() { return !std::exchange(node.work.effects.for_streams().marked, {}).empty(); }
  void pass(Duration time) {
    node.now.monotonic = node.now.monotonic + time;
    markers->tick();
  }

  std::shared_ptr<region::Watermarks> markers = std::make_shared<region::Watermarks>(
      term, [](crdt::Hlc) {}, [](uint64_t) { return false; });
};
}  // namespace

TEST_CASE("markers: W logs have the stamp, the marker is given and serves lower ones, too", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  CHECK(at.sent<Raise>().size() == 2);
  at.raised(at.second, stamp_at(99));
  at.sync();
  CHECK(at.markers->latest() == crdt::Hlc{});
  at.raised(at.second, stamp_at(100));
  CHECK(at.markers->latest() == stamp_at(100));
  CHECK(at.markers->idle());
  CHECK(at.told());
  CHECK(at.markers->want(stamp_at(50), false));
  CHECK(at.told());
  CHECK(at.sent<Raise>().empty());
}

TEST_CASE("markers: this node's log lacks the stamp, W others make the marker as well", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  at.raised(at.second, stamp_at(100));
  CHECK(at.markers->latest() == crdt::Hlc{});
  at.raised(at.third, stamp_at(100));
  CHECK(at.markers->latest() == stamp_at(100));
  at.sync();  // it comes too late
  CHECK(at.markers->latest() == stamp_at(100));
}

TEST_CASE("markers: this node's log is synced up to an earlier stamp, that does not count for the next",
          "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  for (const NodeNumber other : {at.second, at.third}) at.raised(other, stamp_at(100));
  const storage::LogPosition first = at.store.log_end();
  REQUIRE(at.markers->want(stamp_at(200), false));
  at.node.work.out.open_gates(first);
  at.raised(at.second, stamp_at(200));
  CHECK(at.markers->latest() == stamp_at(100));
  at.sync();
  CHECK(at.markers->latest() == stamp_at(200));
}

TEST_CASE("markers: none is wanted, whatever comes late changes nothing", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  at.raise(stamp_at(100));
  at.sent<Raise>();
  at.told();
  at.raised(at.third, stamp_at(100));
  at.markers->complete();
  at.pass(Duration::seconds(1));
  CHECK(at.sent<Raise>().empty());
  CHECK_FALSE(at.told());
}

TEST_CASE("markers: the coordinator is gone before its log is synced, nothing is left to do", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  at.markers.reset();
  at.sync();
  CHECK_FALSE(at.told());
}

TEST_CASE("markers: the log has no room for the stamp, it is tried again", "[region]") {
  MarkersRig at;
  at.fill_disk();
  REQUIRE(at.markers->want(stamp_at(100), false));
  CHECK(at.sent<Raise>().empty());
  at.pass(Duration::millis(10));
  CHECK(at.sent<Raise>().empty());
  at.free_disk();
  at.pass(Duration::millis(10));
  CHECK(at.sent<Raise>().size() == 2);
}

TEST_CASE("markers: logs without a vote, or that were lost since, do not count", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  at.raised(at.second, stamp_at(100));
  at.markers->forget(at.second);
  at.hear(at.third, false);
  at.raised(at.third, stamp_at(100));
  at.sync();
  CHECK(at.markers->latest() == crdt::Hlc{});
  at.hear(at.third, true);
  at.markers->complete();
  CHECK(at.markers->latest() == stamp_at(100));
}

TEST_CASE("markers: an update from before is not settled, the marker waits for it and for no later one",
          "[region]") {
  MarkersRig at;
  at.enter(at.dot, "k");
  REQUIRE(at.markers->want({}, true));
  const crdt::Hlc stamp = at.partition.stamp();
  at.enter({at.dot.actor, 2}, "k");
  at.raise(stamp);
  CHECK(at.markers->latest() == crdt::Hlc{});
  at.partition.mark_committed(at.dot);
  at.markers->complete();
  CHECK(at.markers->latest() == stamp);
}

TEST_CASE("markers: what an exchange brought is not settled, the marker waits for it", "[region]") {
  MarkersRig at;
  at.bring(at.dot, "k");
  REQUIRE(at.markers->want(stamp_at(100), false));
  at.raise(stamp_at(100));
  CHECK(at.markers->latest() == crdt::Hlc{});
  at.partition.mark_committed(at.partition.data().clock());
  at.markers->complete();
  CHECK(at.markers->latest() == stamp_at(100));
}

TEST_CASE("markers: a stamp further ahead than clocks may be, refused", "[region]") {
  MarkersRig at;
  CHECK_FALSE(at.markers->want(stamp_at(120'001), false));
  CHECK(at.markers->idle());
  at.node.work.hlc.restore(stamp_at(120'001));  // this node issues such stamps itself
  CHECK(at.markers->want(stamp_at(120'001), false));
}

TEST_CASE("markers: a higher stamp is wanted meanwhile, its marker is made next", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  REQUIRE(at.markers->want(stamp_at(200), false));
  at.raise(stamp_at(100));
  CHECK(at.markers->latest() == stamp_at(100));
  CHECK_FALSE(at.markers->idle());
  at.raise(stamp_at(200));
  CHECK(at.markers->latest() == stamp_at(200));
}

TEST_CASE("markers: no answer for 300 ms, those that owe one are asked again", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  at.raised(at.second, stamp_at(100));
  CHECK(at.sent<Raise>().size() == 2);
  at.pass(Duration::millis(300));
  CHECK(at.sent<Raise>().empty());
  at.pass(Duration::millis(1));
  const auto asked = at.sent<Raise>();
  REQUIRE(asked.size() == 1);
  CHECK(asked[0].first == at.third);
}

TEST_CASE("markers: a replica is away, it is not asked", "[region]") {
  MarkersRig at;
  at.hear_nobody();
  at.hear(at.second, true);
  REQUIRE(at.markers->want(stamp_at(100), false));
  const auto asked = at.sent<Raise>();
  REQUIRE(asked.size() == 1);
  CHECK(asked[0].first == at.second);
}

TEST_CASE("markers: a later coordinator is heard of, this one gives no more", "[region]") {
  MarkersRig at;
  REQUIRE(at.markers->want(stamp_at(100), false));
  at.partition.epochs.hear({2, at.second, 1});
  at.raise(stamp_at(100));
  CHECK(at.markers->latest() == crdt::Hlc{});
}
