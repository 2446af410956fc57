#include "region/core/coordinator/disk_watch.h"

#include <catch2/catch.hpp>

#include "tests/region/coordinator_rig.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;

namespace {
struct Watched : CoordinatorRig {
  // Ticks for so long; whether the node was found full, or well again, meanwhile.
  bool changes(Duration time) {
    bool changed = false;
    for (const Instant end = node.now.monotonic + time; node.now.monotonic < end;) {
      node.now.monotonic = node.now.monotonic + Duration::millis(100);
      changed |= watch.look();
    }
    return changed;
  }
  region::DiskWatch watch{node, node.full};
};
}  // namespace

TEST_CASE("disk watch: full for some seconds, and not for a moment", "[region]") {
  Watched at;
  at.node.journal.durable = at.store.log_end();
  CHECK_FALSE(at.changes(Duration::seconds(5)));
  at.fill_disk();
  CHECK_FALSE(at.changes(Duration::seconds(2)));
  CHECK(at.changes(Duration::seconds(2)));
  CHECK(at.node.full);
  at.free_disk();
  CHECK(at.changes(Duration::millis(200)));
  CHECK_FALSE(at.node.full);
}

TEST_CASE("disk watch: syncs that hang count as a full disk, a process that was stopped does not",
          "[region]") {
  Watched at;
  at.enter(at.dot, "a");
  at.node.now.monotonic = at.node.now.monotonic + Duration::seconds(60);
  CHECK_FALSE(at.watch.look());
  CHECK(at.changes(Duration::seconds(4)));
  CHECK(at.node.full);
  at.node.journal.durable = at.store.log_end();
  CHECK(at.changes(Duration::millis(200)));
  CHECK_FALSE(at.node.full);
}
