// What `atoll node remove` does to a topology.

#include "tools/atoll/topology/removal.h"

#include <array>
#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"

namespace atolldb::tools {
namespace {

using Quorums = std::array<uint32_t, 3>;  // n, r and w

Quorums after_removing_one(size_t nodes, const Quorums& before, const topology::OutNodes& out = {}) {
  topology::Revision now(topology::testing::one_region(std::string(nodes, '-'), before[0]));
  now.file.regions[0].r = before[1];
  now.file.regions[0].w = before[2];
  now.out = out;
  topology::Topology file;
  if (!Removal{{NodeNumber{1}}, {}}(now, file)) return {};
  CHECK(file.nodes.size() == nodes - 1);
  return {file.regions[0].n, file.regions[0].r, file.regions[0].w};
}

TEST_CASE("removal: n goes down only if the ring is too small, and the quorums still overlap", "[tools]") {
  CHECK(after_removing_one(4, {3, 2, 2}) == Quorums{3, 2, 2});
  CHECK(after_removing_one(3, {3, 2, 2}) == Quorums{2, 2, 2});
  CHECK(after_removing_one(4, {4, 3, 3}) == Quorums{3, 2, 2});
  CHECK(after_removing_one(3, {3, 1, 3}) == Quorums{2, 1, 2});
  CHECK(after_removing_one(4, {3, 2, 2}, {{NodeNumber{1}}}) == Quorums{3, 2, 2});
  CHECK(after_removing_one(4, {3, 2, 2}, {{NodeNumber{2}}}) == Quorums{2, 2, 2});
  CHECK(after_removing_one(2, {1, 1, 1}, {{NodeNumber{2}}}) == Quorums{});
}

}  // namespace
}  // namespace atolldb::tools
