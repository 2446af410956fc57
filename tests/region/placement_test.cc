// Topology files that would move partitions: a node that holds data refuses them and changes nothing, a new
// one does not join beside nodes that have another file.

#include <catch2/catch.hpp>
#include <nlohmann/json.hpp>

#include "crdt/encoding/fields.h"
#include "region/core/node.h"
#include "tests/region/serving.h"
#include "tests/storage/virtual_store.h"

using namespace atolldb;
using atolldb::testing::World;
using atolldb::testing::WorldOptions;
using nlohmann::json;
using region::Op;

namespace {

constexpr uint32_t kPartitions = 32;

WorldOptions options_of(uint32_t nodes) {
  WorldOptions options = testing::one_region(kPartitions);
  options.nodes = nodes;
  return options;
}

// The file of the same cluster with its first nodes alone.
topology::Topology first_of(const topology::Topology& all, size_t nodes) {
  topology::Topology out = all;
  out.nodes.resize(nodes);
  out.regions[0].nodes.resize(nodes);
  return out;
}

// Three nodes of the world's, with a file that has no others, hold forty keys.
std::vector<NodeNumber> serve_with_three(World& world) {
  std::vector<NodeNumber> three = world.all();
  three.resize(3);
  for (const NodeNumber node : three) {
    world.give_topology(node, first_of(world.topology(), 3));
    world.start(node);
  }
  for (int i = 0; i < 40; ++i)
    REQUIRE(world.set(three[0], "k" + std::to_string(i), "v").outcome == region::Outcome::done);
  return three;
}

json said_by(World& world, NodeNumber node) { return json::parse(world.report(node, Op::status)); }

void check_all_keys(World& world, NodeNumber node) {
  REQUIRE(world.run_until([&] { return said_by(world, node)["ready"] == true; }));
  for (int i = 0; i < 40; ++i) CHECK(world.get(node, "k" + std::to_string(i)).value == "v");
}

TEST_CASE(
    "placement: file with nodes more, refused by who holds data, and the old file brings all back"
    " (hazard 95)",
    "[region]") {
  World world(options_of(6));
  const auto three = serve_with_three(world);
  for (const NodeNumber node : three) {
    world.kill(node);
    world.give_topology(node, world.topology());
    CHECK_THAT(world.try_start(node), Catch::Contains("found 6 nodes") &&
                                          Catch::Contains("start this node with the file that it had"));
    world.give_topology(node, first_of(world.topology(), 3));
    world.start(node);
    check_all_keys(world, node);
  }
}

TEST_CASE(
    "placement: new nodes with a grown file beside running ones with the old, they do not join (hazard 95)",
    "[region]") {
  World world(options_of(6));
  const auto three = serve_with_three(world);
  const std::vector<NodeNumber> all = world.all();
  for (size_t i = 3; i < 6; ++i) world.start(all[i]);
  world.run_for(Duration::seconds(10));
  for (size_t i = 3; i < 6; ++i) {
    const json said = said_by(world, all[i]);
    CHECK(said["standing"] == "joining");
    CHECK(said["other_topology"].size() == 3);
    CHECK_THAT(said["why_joining"].get<std::string>(), Catch::Contains("does not have this node"));
  }
  check_all_keys(world, three[1]);
  for (const NodeNumber node : three) world.kill(node);  // nobody is left who could tell them
  world.run_for(Duration::seconds(10));
  CHECK(said_by(world, all[4])["standing"] == "joining");
}

TEST_CASE("placement: lost disk and another quorum in the file, the node joins when it has the others' file",
          "[region]") {
  World world(options_of(3));
  testing::start(world);
  const NodeNumber node = world.all()[2];
  world.kill(node);
  world.wipe(node);
  topology::Topology changed = world.topology();
  changed.regions[0].w = 3;
  world.give_topology(node, changed);
  world.start(node);
  world.run_for(Duration::seconds(5));
  CHECK(said_by(world, node)["standing"] == "joining");
  CHECK_THAT(said_by(world, node)["why_joining"].get<std::string>(), Catch::Contains("w = 3 in region r0"));
  CHECK(said_by(world, world.all()[0])["other_topology"] == json{"r0-3"});
  world.kill(node);
  world.give_topology(node, world.topology());
  testing::start(world);
  CHECK(said_by(world, world.all()[0])["other_topology"].empty());
}

TEST_CASE("placement: first start, one of three with the regions in another order, the others join",
          "[region]") {
  WorldOptions options = options_of(3);
  options.regions = 2;
  World world(options);
  topology::Topology swapped = world.topology();
  std::swap(swapped.regions[0], swapped.regions[1]);
  for (size_t i = 0; i < 2; ++i) swapped.regions[i].id = RegionId{static_cast<uint16_t>(i)};
  for (auto& node : swapped.nodes) node.region = RegionId{static_cast<uint16_t>(1 - raw(node.region))};
  const NodeNumber other = world.node(0, 1);
  world.give_topology(other, swapped);
  world.start_all();
  REQUIRE(world.run_until([&] { return said_by(world, world.node(0, 0))["ready"] == true; }));
  CHECK_THAT(said_by(world, other)["why_joining"].get<std::string>(), Catch::Contains("in the order r1, r0"));
}

// -- data directories from before there was a record of the placement

struct NoLog final : EventLog {
  void write(LogLevel, std::string_view) override {}
};

struct OldNode {
  uint32_t start = 1, random = 7;
  uint8_t standing = 1;
  crdt::Hlc stamp;
  std::vector<Bytes> known;
  void fields(auto& io) { io(start, random, standing, stamp, known); }
};

std::string refused_with(storage::VirtualDisk disk, const topology::Topology& topology) {
  storage::VirtualStore store(disk, {}, 2);
  NoLog log;
  region::Node node(topology, NodeNumber{1}, 1, store, log);
  const Status recovered = node.recover({});
  return recovered ? "" : recovered.error().message;
}

// What a node leaves that has promised an epoch in each of its partitions.
storage::VirtualDisk old_disk(const topology::Topology& topology, bool checkpointed) {
  storage::VirtualDisk disk;
  storage::VirtualStoreOptions options;
  options.automatic = true;
  storage::VirtualStore store(disk, options, 1);
  NoLog log;
  region::Node node(topology, NodeNumber{1}, 1, store, log);
  REQUIRE(node.recover({}));
  storage::Batch batch;
  batch.records = {to_bytes(region::StandingRecord{1}), to_bytes(region::StartRecord{1, 7})};
  std::vector<storage::Batch::Change> meta(1);
  meta[0].key = "n";
  meta[0].value.emplace();
  crdt::encode_typed(1, OldNode{}, *meta[0].value);
  for (const auto& [id, partition] : node.partitions()) {
    batch.records.push_back(to_bytes(region::PromiseRecord{id, {1, partition->members().all().front(), 1}}));
    meta.push_back({Bytes{'p', 0, static_cast<char>(raw(id))}, partition->snapshot_state()()});
  }
  const auto committed = store.commit(std::move(batch));
  REQUIRE(committed);
  if (checkpointed) {
    const bool begun = store.begin_checkpoint(std::move(meta));
    REQUIRE(begun);
  }
  for (int i = 0; i < 10; ++i) store.poll();
  return disk;
}

TEST_CASE("placement: directory without a record of it, told by the partitions that it holds", "[region]") {
  const topology::Topology six = World(options_of(6)).topology();
  const topology::Topology four = first_of(six, 4), three = first_of(six, 3);
  for (const bool checkpointed : {false, true}) {
    CAPTURE(checkpointed);
    CHECK(refused_with(old_disk(three, checkpointed), three).empty());
    CHECK(refused_with(old_disk(four, checkpointed), four).empty());
    CHECK_THAT(refused_with(old_disk(three, checkpointed), six), Catch::Contains("would move partitions"));
    CHECK_THAT(refused_with(old_disk(four, checkpointed), three), Catch::Contains("would move partitions"));
  }
}

}  // namespace
