#include <catch2/catch.hpp>

#include "region/core/healing/remedy.h"
#include "tests/topology/small_topology.h"

namespace atolldb::region {
namespace {

Remedy remedy_without_first_node(const topology::Revision& now) {
  Findings found;
  for (const topology::Node& node : now.file.nodes) found.able[node.number] = {};
  found.able.erase(NodeNumber{1});
  found.overdue = {NodeNumber{1}};
  return find_remedy(now, found);
}

TEST_CASE("steward: a stretched cluster, never gives one site a quorum", "[region]") {
  using topology::testing::stretched_over;
  CHECK(remedy_without_first_node(stretched_over("abbcc", 3)).reason == "vital_site");
  CHECK(remedy_without_first_node(stretched_over("aabbbc", 5)).reason == "vital_site");
  CHECK(remedy_without_first_node(stretched_over("aabbc", 3)).next.has_value());
  CHECK(remedy_without_first_node(stretched_over("abcd", 3)).next.has_value());
}

TEST_CASE("steward: a fixed home with a spare node, replaces a failed replica", "[region]") {
  topology::Revision now(topology::testing::stretched_over("aaaabb", 3));
  now.out = {{NodeNumber{5}, true}, {NodeNumber{6}, true}};
  CHECK(remedy_without_first_node(now).next.has_value());
}

}  // namespace
}  // namespace atolldb::region
