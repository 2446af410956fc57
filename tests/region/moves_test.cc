#include "region/core/moves.h"

#include <catch2/catch.hpp>
#include <optional>

#include "crdt/types/strings/strings.h"
#include "tests/region/coordinator_rig.h"
#include "tests/region/node_parts.h"
#include "tests/region/serving.h"

using namespace atolldb;
using atolldb::testing::CoordinatorRig;
using atolldb::testing::NodeParts;

namespace {
struct Mover : CoordinatorRig {
  Mover() { node.own.joining = false; }
  // A fourth node takes the place of this one.
  topology::Revision without_self() const {
    sim::WorldOptions options = atolldb::testing::three_replicas(1);
    options.nodes = 4;
    topology::Topology file = sim::make_topology(options);
    std::erase(file.regions[0].nodes, self);
    std::erase_if(file.nodes, [this](const topology::Node& one) { return one.number == self; });
    const auto next = topology::next_revision(node.revision, file, true);
    REQUIRE(next.has_value());
    return *next;
  }
  void write() {
    const Bytes delta =
        crdt::encode(*crdt::strings::set(parts.partition().data(), "a", "v", dot, crdt::Hlc{5})->delta);
    REQUIRE(parts.coordinators.enter(PartitionId{0}, {crdt::Hlc{5}, {}, delta, epoch}));
  }
  // The reason why the file is not adopted, if it is not.
  std::optional<Errc> refusal(const topology::Revision& file) {
    const Status adopted = moves.adopt(file);
    return adopted ? std::nullopt : std::optional(adopted.error().code);
  }
  NodeParts parts{node};
  region::Moves& moves = parts.moves;
};
}  // namespace

TEST_CASE("moves: the file of another cluster, or one without this node, is refused", "[region]") {
  Mover at;
  topology::Revision other = at.node.revision;
  other.number = 1;
  other.file.digest = "another cluster";
  CHECK(at.refusal(other) == Errc::refused);
  topology::Revision without = at.without_self();
  without.other = {};  // it has no partition to give away either
  CHECK(at.refusal(without) == Errc::refused);
  CHECK(at.node.revision.number == 0);
  CHECK_FALSE(at.moves.take_revised());
}

TEST_CASE("moves: a later file counts once the host has kept it, an earlier one changes nothing",
          "[region]") {
  Mover at;
  topology::Revision later = at.node.revision;
  later.number = 2;
  at.node.host.keep_file = [](const topology::Revision&) { return Status(Errc::full, "no space"); };
  CHECK(at.refusal(later) == Errc::full);
  CHECK(at.node.revision.number == 0);
  at.node.host.keep_file = [](const topology::Revision&) { return ok(); };
  CHECK(at.moves.adopt(later));
  CHECK(at.node.revision.number == 2);
  CHECK(at.moves.take_revised());
  later.number = 1;
  CHECK(at.moves.adopt(later));
  CHECK(at.node.revision.number == 2);
  CHECK_FALSE(at.moves.take_revised());
}

TEST_CASE("moves: a partition leaves, its data stays until the new ring goes on alone", "[region]") {
  Mover at;
  at.write();
  REQUIRE(at.moves.adopt(at.without_self()));
  at.moves.look(0);
  CHECK_FALSE(at.parts.partition().has_nothing());
  CHECK_FALSE(at.node.leaving);
  const auto asked = at.sent<region::Confirm>();
  REQUIRE(asked.size() == 1);
  CHECK(asked[0].second.epochs == std::vector{std::pair(PartitionId{0}, at.epoch)});

  at.parts.partition().promise({region::first_number_of(2), at.second, 1});
  at.moves.look(1);
  CHECK(at.parts.partition().has_nothing());
  CHECK(at.node.leaving);
}

TEST_CASE("moves: a replica outside the ring forgets what it had, and then keeps what it learns",
          "[region]") {
  Mover at;
  at.write();
  REQUIRE(at.moves.adopt(at.without_self()));
  region::Partition& partition = at.parts.partition();
  CHECK(at.moves.reset_if_left(partition, {region::first_number_of(1), at.second, 1}));
  CHECK_FALSE(partition.has_nothing());  // it still counts
  const Epoch without_self{region::first_number_of(2), at.second, 1};
  CHECK(at.moves.reset_if_left(partition, without_self));
  CHECK(partition.has_nothing());
  at.write();
  CHECK(at.moves.reset_if_left(partition, without_self));
  CHECK_FALSE(partition.has_nothing());
}

TEST_CASE("moves: a peer with an earlier file is sent this one, a few times a second", "[region]") {
  Mover at;
  REQUIRE(at.moves.adopt(at.without_self()));
  at.moves.tell_revision(at.second);
  at.moves.tell_revision(at.second);
  const auto told = at.sent<region::Revised>();
  REQUIRE(told.size() == 1);
  CHECK(told[0].second.revision.number == 1);
  at.node.now.monotonic = at.node.now.monotonic + Duration::millis(200);
  at.moves.tell_revision(at.second);
  CHECK(at.sent<region::Revised>().size() == 1);
}

TEST_CASE("moves: partitions come and go, a local read finds its key or is refused", "[region]") {
  atolldb::testing::WorldOptions options = atolldb::testing::one_region(16);
  options.nodes = 4;
  options.spares = 1;
  atolldb::testing::World world(options);
  for (uint32_t i = 0; i < 3; ++i) world.start(world.node(0, i));
  REQUIRE(world.run_until([&] { return world.serving(); }));
  constexpr int kKeys = 32;
  for (int i = 0; i < kKeys; ++i) world.set(world.node(0, 0), std::to_string(i), "v");
  atolldb::testing::require_converged(world);
  // Returns how many reads have found their keys.
  const auto read_everywhere = [&] {
    int found = 0;
    for (const NodeNumber node : world.all())
      for (int i = 0; i < kKeys; ++i) {
        region::Request read;
        read.op = region::Op::get;
        read.key = std::to_string(i);
        read.local = true;
        const region::Response response = world.call(node, read);
        REQUIRE((response.found || response.outcome == region::Outcome::rejected));
        found += response.found ? 1 : 0;
      }
    return found;
  };
  REQUIRE(world.add_spares());
  for (int round = 0; round < 20; ++round) {
    read_everywhere();
    world.run_for(Duration::millis(200));
  }
  atolldb::testing::require_converged(world);
  CHECK(read_everywhere() == 3 * kKeys);
}

TEST_CASE("moves: the loop is idle but the log's syncs lag, the node has no spare capacity", "[region]") {
  Mover at;
  at.node.host.idle_time = [&] { return Duration{at.node.now.monotonic.ns}; };
  REQUIRE(at.moves.adopt(at.without_self()));
  const auto has_spare_capacity = [&] {
    for (int tick = 0; tick < 2; ++tick) {
      at.node.now.monotonic = at.node.now.monotonic + Duration::millis(100);
      at.parts.exchanges.tick();
    }
    return at.node.work.load.has_spare_capacity;
  };
  at.commit({.records = {Bytes(2U << 20, 'c')}});
  REQUIRE(at.store.has_room());
  CHECK_FALSE(has_spare_capacity());
  at.node.journal.durable = at.store.log_end();
  CHECK(has_spare_capacity());
}
