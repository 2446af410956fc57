// The pages in which a node lists its keys, and its estimate of the region's keys.

#include <catch2/catch.hpp>

#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/reads.h"
#include "tests/region/coordinator_rig.h"

using namespace atolldb;

TEST_CASE("keys: a node holds partitions that it has left, they do not make its region look emptier",
          "[region]") {
  sim::WorldOptions options = atolldb::testing::three_replicas(1);
  options.nodes = 6;
  options.partitions = 8;
  const topology::Topology topology = sim::make_topology(options);
  atolldb::testing::OpenStore disk;
  atolldb::testing::NoLog log;
  region::NodeState node{topology, NodeNumber{1}, 1, disk.store, log, {}, {}};
  region::Partitions all;
  for (uint32_t i = 0; i < options.partitions; ++i) {
    const PartitionId id{static_cast<uint16_t>(i)};
    all.emplace(id, std::make_unique<region::Partition>(node, node.work, node.journal, node.held, id));
  }
  constexpr int kKeys = 800;
  int held = 0;
  for (int i = 0; i < kKeys; ++i) {
    const Bytes key = "k" + std::to_string(i);
    region::Partition& partition = *all.at(topology.placement.place(key).partition);
    if (!partition.is_member()) continue;
    const Dot dot{{NodeNumber{1}, 1, 1}, static_cast<uint64_t>(++held)};
    partition.data().apply(*crdt::strings::set(partition.data(), key, "v", dot, {})->delta);
    storage::Batch batch;
    node.held.rows.drain(batch);
    disk.commit(std::move(batch));
  }
  REQUIRE(held > 100);
  REQUIRE(held < kKeys * 3 / 4);
  const uint64_t guessed = region::estimate_keys(node, all)[0];
  CHECK(guessed > kKeys * 3 / 4);
  CHECK(guessed < kKeys * 5 / 4);
}

TEST_CASE("keys: a page runs out of steps within a key, the key is listed once", "[region]") {
  atolldb::testing::CoordinatorRig at;
  at.node.host.walked_max = GENERATE(range(size_t{1}, size_t{24}));
  std::vector<Bytes> keys, listed;
  const std::vector<BytesView> members{"a", "b", "c", "d", "e", "f"};
  for (uint64_t i = 1; i <= 9; ++i) {
    const Bytes& key = keys.emplace_back(std::to_string(i));
    at.partition.data().apply(
        *crdt::sets::add(at.partition.data(), key, members, {at.dot.actor, i}, {})->delta);
    storage::Batch batch;
    at.node.held.rows.drain(batch);
    at.commit(std::move(batch));
  }
  region::Request request{.op = region::Op::keys};
  do {
    const region::Response page = region::read_keys(at.node, at.partition, request).value();
    for (size_t i = 0; i < page.values.size(); i += 2) listed.push_back(page.values[i]);
    request.args = {page.value};
  } while (!request.args[0].empty());
  std::ranges::sort(listed);
  CHECK(listed == keys);
}
