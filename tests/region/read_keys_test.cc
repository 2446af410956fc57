// The pages in which a node lists its keys, and its estimate of the region's keys.

#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "crdt/replica/expiry.h"
#include "crdt/types/sets/sets.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/request/arguments.h"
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

TEST_CASE("keys: a count follows writes and expiry, and lists only what it cannot count", "[region]") {
  atolldb::testing::CoordinatorRig at;
  at.node.host.walked_max = GENERATE(as<size_t>(), 1, 3, 32, 2048);
  crdt::Replica& data = at.partition.data();
  Prng dice(at.node.host.walked_max);
  Dot dot{at.dot.actor, 0};
  const auto write = [&] {
    const Bytes key = std::to_string(dice.below(1200));
    const crdt::Hlc stamp = crdt::Hlc::from_wall(data.time());
    region::Request request{.op = dice.chance(1, 4) ? region::Op::del : region::Op::set, .key = Key(key)};
    if (dice.chance(1, 4)) {
      request.op = region::Op::expire;
      request.expiry = {region::Expiry::Kind::at, data.time() + 1 + dice.below(20)};
    }
    const auto mutation = region::mutate_value(data, request, {dot.actor, dot.counter + 1}, stamp);
    if (!mutation->delta) return;
    ++dot.counter;
    data.apply(*mutation->delta);
    storage::Batch batch;
    at.node.held.rows.drain(batch);
    at.commit(std::move(batch));
  };
  // Each page may count with a chance of `thirds` in three, as if some coordinators were older.
  const auto count = [&](uint32_t thirds, bool writes = false) {
    size_t keys = 0;
    region::Request request{.op = region::Op::keys};
    do {
      region::arg::MayCount::set(request, dice.chance(thirds, 3));
      const region::Response page = region::read_keys(at.node, at.partition, request).value();
      keys += page.hidden + page.values.size() / 2;
      request.args = {page.value};
      if (writes && dice.chance(1, 8)) write();
    } while (!request.args[0].empty());
    return keys;
  };
  data.set_time(1000);
  for (int i = 0; i < 1500; ++i) write();
  for (int round = 0; round < 30; ++round) {
    data.set_time(data.time() + dice.below(5) - 1);
    for (int i = 0; i < 10; ++i) write();
    if (dice.chance(1, 2)) count(2, true);
    const size_t listed = count(0);
    REQUIRE(count(2) == listed);
    REQUIRE(count(3) == listed);
  }
}

TEST_CASE("keys: a partition is counted in one page, expired and deleted keys are left out", "[region]") {
  atolldb::testing::CoordinatorRig at;
  at.node.host.walked_max = 8;
  crdt::Replica& data = at.partition.data();
  uint64_t counter = 0;
  const auto next_dot = [&] { return Dot{at.dot.actor, ++counter}; };
  const auto apply = [&](const Result<crdt::Mutation>& mutation) {
    data.apply(*mutation->delta);
    storage::Batch batch;
    at.node.held.rows.drain(batch);
    at.commit(std::move(batch));
  };
  region::Request request{.op = region::Op::keys};
  region::arg::MayCount::set(request, true);
  const auto first_page = [&] { return region::read_keys(at.node, at.partition, request).value(); };
  data.set_time(1000);
  for (int i = 0; i < 200; ++i) apply(crdt::strings::set(data, std::to_string(i), "v", next_dot(), {}));
  std::vector<Bytes> members;
  while (members.size() <= at.node.clears.at_once_max) members.push_back(std::to_string(members.size()));
  apply(crdt::sets::add(data, "large", {members.begin(), members.end()}, next_dot(), {}));
  apply(crdt::set_deadline(data, "0", 1010, next_dot(), crdt::Hlc::from_wall(1000)));
  CHECK(first_page().hidden == 201);
  CHECK(first_page().value.empty());
  data.set_time(1010);
  CHECK(first_page().hidden == 200);
  for (apply(data.del("large", next_dot(), {})); data.sweeping(); at.partition.sweep(500))
    REQUIRE(first_page().hidden == 199);
  CHECK(first_page().hidden == 199);
  data.digests().forget_key_counts();
  CHECK_FALSE(first_page().values.empty());
}
