#include "region/core/repair/node_disk.h"

#include <catch2/catch.hpp>

#include "crdt/types/strings/strings.h"
#include "tests/region/coordinator_rig.h"
#include "tests/region/node_parts.h"

using namespace atolldb;
using atolldb::testing::NodeParts;
using region::Standing;

namespace {

// Each node has a replica of the only partition.
topology::Topology file_of(uint32_t nodes) {
  sim::WorldOptions options;
  options.regions = options.partitions = options.r = options.w = 1;
  options.nodes = options.n = nodes;
  return sim::make_topology(options);
}

// A process of a node that is alone in its cluster.
struct Process {
  explicit Process(storage::VirtualDisk& disk, const topology::Topology& file = file_of(1))
      : store(disk, options(), 1), node(file, NodeNumber{1}, 1, store, log, {}, {}) {}
  static storage::VirtualStoreOptions options() {
    storage::VirtualStoreOptions out;
    out.automatic = true;
    out.memtable_bytes = 16u << 10;
    return out;
  }
  void sync() { node.work.out.open_gates(store.poll().durable); }
  void join() {
    REQUIRE(parts.disk.recover());
    parts.memory.tick();
    sync();
    REQUIRE_FALSE(node.own.joining);
  }
  // Large enough that a checkpoint is due.
  storage::LogPosition write(uint64_t counter = 1) {
    const storage::LogPosition at = store.log_end();
    const Dot dot{update.actor, counter};
    const auto mutation =
        crdt::strings::set(parts.partition().data(), "a", Bytes(10'000, 'v'), dot, crdt::Hlc{5});
    const Bytes delta = crdt::encode(*mutation->delta);
    REQUIRE(parts.partition().merge(epoch, {crdt::Hlc{5}, {}, delta}, *mutation->delta) ==
            region::Merged::merged);
    sync();
    return at;
  }
  void checkpoint() {
    REQUIRE(parts.disk.is_checkpoint_due());
    REQUIRE(parts.disk.checkpoint({}));
    bool done = false;
    for (int i = 0; i < 10 && !done; ++i) done = store.poll().checkpoint_done;
    REQUIRE(done);
    parts.disk.note_checkpoint_done();
  }

  const Dot update{{NodeNumber{1}, 1, 1}, 1};
  const Epoch epoch{3, NodeNumber{1}, 1};
  storage::VirtualStore store;
  testing::NoLog log;
  region::NodeState node;
  NodeParts parts{node};
};

}  // namespace

TEST_CASE("node disk: a process finds start, standing, clock and promise of the one before it", "[region]") {
  for (const bool checkpointed : {false, true}) {
    CAPTURE(checkpointed);
    storage::VirtualDisk disk;
    {
      Process first(disk);
      first.join();
      first.write();
      if (checkpointed) first.checkpoint();
    }
    Process next(disk);
    REQUIRE(next.parts.disk.recover());
    CHECK(next.node.own.logged.start == 1);
    CHECK(next.node.own.start == 2);
    CHECK(next.node.own.logged.standing == Standing::vote);
    CHECK(next.node.own.joining);
    CHECK(next.parts.partition().data().clock().contains(next.update));
    CHECK(next.parts.partition().promised() == next.epoch);
    CHECK(next.parts.partition().stamp() == crdt::Hlc{5});
  }
}

TEST_CASE("node disk: a topology that would move partitions is refused, and the one before it is not",
          "[region]") {
  for (const bool checkpointed : {false, true}) {
    CAPTURE(checkpointed);
    storage::VirtualDisk disk;
    {
      Process first(disk);
      first.join();
      first.write();
      if (checkpointed) first.checkpoint();
    }
    const Status moved = Process(disk, file_of(2)).parts.disk.recover();
    REQUIRE_FALSE(moved);
    CHECK(moved.error().code == Errc::refused);
    CHECK(Process(disk).parts.disk.recover());
  }
}

TEST_CASE("node disk: the log is damaged, the node has lost its memory", "[region]") {
  storage::VirtualDisk disk;
  storage::LogPosition damaged;
  {
    Process first(disk);
    first.join();
    damaged = first.write();
    first.write(2);
  }
  REQUIRE(disk.damage_record(damaged));
  Process next(disk);
  REQUIRE(next.parts.disk.recover());
  CHECK(next.node.own.logged.standing == Standing::lost);
  CHECK_FALSE(next.parts.partition().data().clock().contains(next.update));
}

TEST_CASE("node disk: a checkpoint begins when the store wants one, and not while one runs", "[region]") {
  storage::VirtualDisk disk;
  Process process(disk);
  process.join();
  CHECK_FALSE(process.parts.disk.is_checkpoint_due());
  process.write();
  CHECK(process.parts.disk.is_checkpoint_due());
  CHECK(process.parts.disk.checkpoint({}));
  CHECK(process.parts.disk.checkpoint_runs());
  CHECK_FALSE(process.parts.disk.is_checkpoint_due());
}
