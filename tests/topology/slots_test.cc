// The placement is fixed for a cluster's life, so no known answer in this file may ever change.

#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"
#include "topology/format.h"
#include "topology/revision.h"
#include "topology/ring.h"
#include "topology/ring_needs.h"

namespace atolldb::topology {
namespace {

const std::string kBySlots = "placement = \"slots\"\n";

Result<Topology> with_cluster_keys(const std::string& keys) {
  return parse(testing::small_with("0e0f\"\n", "0e0f\"\n" + keys), "t.toml");
}

TEST_CASE("placement: keys with the shape of reply records, stay where older formats have put them",
          "[topology]") {
  const Placement placement{.seed = {1, 2}, .partitions = 4};
  const Bytes random_id =
      "\x80"
      "ghijklmnopqrstu";
  for (int i = 0; i < 100; ++i) {
    const Key owner(std::to_string(i)), users = unmarked_record_of(owner, "0123456789abcdef");
    const KeyPlace place = placement.place(users);
    CHECK(place.hash == siphash24(placement.seed, users.bytes()));
    CHECK(placement.place_stored(place.partition, users).hash == place.hash);
    CHECK_FALSE(placement.are_in_one_group(users, owner));
    CHECK(placement.partition_of_key(reply_record_of(users, random_id)) == place.partition);
    const PartitionId home = placement.partition_of_key(owner);
    for (const Key& record : {unmarked_record_of(owner, random_id), reply_record_of(owner, random_id)}) {
      CHECK(placement.place_stored(home, record).hash ==
            placement.first_hash(raw(home)) + siphash24(placement.seed, record.bytes()) % (UINT64_MAX / 4));
      CHECK(placement.stored_group_of(record).bytes() == owner.bytes());
    }
  }
}

TEST_CASE("slots: known keys, known partitions and hashes", "[topology]") {
  struct Known {
    uint32_t partitions;
    KeyView key;
    uint16_t partition;
    uint64_t hash;
  };
  const std::vector<Known> answers{
      {256, {"", 0}, 0, 0x008628af35e1aa1c},
      {256, {"foo", 0}, 190, 0xbe49c77924c21540},
      {256, {"{user1}:cart", 0}, 126, 0x7e68cd78ebbbc110},
      {256, {"foo", 1}, 1, 0x0149c77924c21540},
      {256, {"{a}", 15}, 15, 0x0fb604d8ce618887},
      {1, {"foo", 0}, 0, 0x49c77924c2279ff3},
      {12, {"123456789", 0}, 9, 0xc23930915c7fef19},
      {12, {"foo", 14}, 2, 0x30d09f6dbad891c2},
      {16383, {"a{}{b}", 0}, 15032, 0xeae4f5c48da24d83},
      {16384, {"a{{b}}", 0}, 6215, 0x611c2157e8144fb4},
  };
  for (const Known& known : answers) {
    const KeyPlace place = Placement{{1, 2}, known.partitions, true, kUsualWholeDatabases}.place(known.key);
    CHECK(raw(place.partition) == known.partition);
    CHECK(place.hash == known.hash);
  }
  CHECK(slot_of("123456789") == 0x31c3);
  CHECK(Placement{{1, 2}}.place({"foo", 1}).hash == 0x49c77924c227b266);
}

TEST_CASE("slots: a large group, its hashes fill all leaves of its partition", "[topology]") {
  for (const uint32_t partitions : {1U, 3U, 12U, 256U, 16'383U, 16'384U})
    for (const uint8_t database : {uint8_t{0}, uint8_t{11}}) {
      const Placement placement{{1, 2}, partitions, true, kUsualWholeDatabases};
      const PartitionId partition = placement.place({"tag", database}).partition;
      std::vector<bool> leaves(kTreeLeaves);
      for (int i = 0; i < 4000; ++i) {
        const Key key("{tag}" + std::to_string(i), database);
        const KeyPlace place = placement.place(key);
        if (place.partition != partition || placement.partition_of(place.hash) != partition ||
            placement.place_in(partition, key).hash != place.hash)
          FAIL(key.bytes());
        leaves[placement.leaf_of(place.hash)] = true;
      }
      CHECK(leaves == std::vector<bool>(kTreeLeaves, true));
    }
}

TEST_CASE("slots: the keys of the file, each is in the digest and is written again", "[topology]") {
  CHECK(with_cluster_keys("")->digest == "7e7e2d2867d0e1cbbfc54f572923e46e");
  CHECK(format(*with_cluster_keys("placement = \"hash\"\n")).find("placement") == std::string::npos);
  const Topology usual = *with_cluster_keys(kBySlots);
  CHECK(usual.digest == "be955535824391e97217d7f3f4fb6a25");
  CHECK(describe_placement(usual.placement) == "256 partitions, placement by slots, whole databases 1-15");
  for (const std::string& keys :
       {std::string(), kBySlots + "whole_databases = []\n", kBySlots + "whole_databases = [15, 0]\n"}) {
    const Topology other = *with_cluster_keys(keys);
    CHECK(parse(format(other), "t.toml")->placement == other.placement);
    const auto next = next_revision(usual, other, true);
    REQUIRE_FALSE(next);
    CHECK(next.error().message.find("placement and whole_databases") != std::string::npos);
  }
}

TEST_CASE("slots: wrong keys, the error names the place", "[topology]") {
  const std::vector<std::pair<std::string, std::string>> cases{
      {"placement = \"slot\"", "4:13: found placement = \"slot\""},
      {"whole_databases = [1]", "4:19: found whole_databases without placement"},
      {kBySlots + "partitions = 16385", "5:14: found partitions = 16385"},
      {kBySlots + "whole_databases = 1", "5:19: found whole_databases = 1"},
      {kBySlots + "whole_databases = [1, 16]", "5:23: found 16 in"},
      {kBySlots + "whole_databases = [-1]", "5:20: found -1 in"},
      {kBySlots + "whole_databases = [\"1\"]", "5:20: found \"1\" in"},
      {kBySlots + "whole_databases = [1, 1]", "5:23: found 1 for a second time"}};
  for (const auto& [keys, beginning] : cases) {
    const auto refused = with_cluster_keys(keys + "\n");
    REQUIRE_FALSE(refused);
    CHECK(refused.error().message.substr(7, beginning.size()) == beginning);
  }
}

TEST_CASE("slots: a large partition moves, its new replica needs room for all of it", "[topology]") {
  Topology from = testing::one_region("------", 3);
  from.placement.by_slots = true;
  const Ring before(from, RegionId{});
  const PartitionId large{1};
  std::map<NodeNumber, uint64_t> bytes;
  for (uint16_t p = 0; p < 256; ++p)
    for (const NodeNumber node : before.replicas(PartitionId{p})) bytes[node] += p == raw(large) ? 5010 : 10;
  const NodeNumber dead = before.replicas(large).front();
  bytes.erase(dead);
  const Topology to = without_out(from, {{dead, false}});
  auto extra = estimate_extra_bytes(from, to, RegionId{}, bytes, 10);
  const Ring after(to, RegionId{});
  CHECK(extra[after.replicas(large).back()] == 5000);
  CHECK(extra[after.replicas(large).front()] == 0);
}

}  // namespace
}  // namespace atolldb::topology
