// Nodes that are out of the ring, in the revisions that follow.

#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"
#include "topology/revision.h"
#include "topology/ring_needs.h"

namespace atolldb::topology {
namespace {

constexpr NodeNumber kFifth{5};

Revision fifth_goes_out() {
  const Topology five = testing::one_region("-----", 3);
  return *next_revision_with(five, five, {{kFifth, false}}, false);
}

TEST_CASE("out: a node goes out, the ring changes and the file stays", "[topology]") {
  const Revision going = fifth_goes_out();
  CHECK(going.change == 1);
  CHECK(going.file.file_hash() == going.other.file_hash());
  CHECK(find_newcomers(going.ring_other(), going.ring_file(), RegionId{0}).size() == 4);
  const Revision out = settled_revision(going);
  CHECK(out.is_out(kFifth));
  CHECK_FALSE(out.has_left(kFifth));

  const Revision coming = *next_revision_with(out, out.file, {}, false);
  CHECK(coming.is_excluded(kFifth));
  CHECK(find_newcomers(coming.ring_other(), coming.ring_file(), RegionId{0}).begin()->first == kFifth);
  CHECK_FALSE(settled_revision(coming).excludes_nodes());
}

TEST_CASE("out: another file is applied, the node stays out; the file lacks it, nothing moves",
          "[topology]") {
  Revision out = settled_revision(fifth_goes_out());
  out.holds.push_back({kFifth, 1});
  const Revision six = *next_revision(out, testing::one_region("------", 3), false);
  CHECK(six.out == out.out);
  CHECK(six.other_out == out.out);

  const Revision four = *next_revision(out, testing::one_region("----", 3), false);
  CHECK(regions_that_move(four.ring_other(), four.ring_file()).empty());
  CHECK(four.out.empty());
  CHECK(four.holds.empty());
}

TEST_CASE("out: the node is removed, its peers know it until the change ends or is undone",
          "[topology][G2]") {
  const Revision out = settled_revision(fifth_goes_out());
  const Revision leaving = *next_revision(out, testing::one_region("----", 3), false);
  CHECK(leaving.with_leaving().find(kFifth) != nullptr);
  CHECK_FALSE(leaving.has_left(kFifth));
  CHECK(settled_revision(leaving).has_left(kFifth));

  const Revision undone =
      settled_revision(*next_revision_with(leaving, leaving.other, leaving.other_out, false));
  CHECK(undone.is_out(kFifth));
  CHECK_FALSE(undone.has_left(kFifth));
}

TEST_CASE("out: fewer than n nodes would be in the ring, refused", "[topology]") {
  const Revision out = settled_revision(fifth_goes_out());
  const auto next = next_revision(out, testing::one_region("-----", 5), false);
  REQUIRE_FALSE(next);
  CHECK_THAT(next.error().message,
             Catch::Contains("with eu-5 out of the ring, region eu would have 4 nodes"));
}

TEST_CASE("out: partitions are moving, the way back is open and a third ring is refused", "[topology]") {
  Revision going = fifth_goes_out();
  going.steward_change = going.change;
  CHECK(next_revision_with(going, going.file, {}, false)->change == 2);
  const auto third = next_revision(going, testing::one_region("------", 3), false);
  REQUIRE_FALSE(third);
  CHECK_THAT(third.error().message, Catch::Contains("by themselves"));
}

TEST_CASE("out: a region is being added, no node goes out", "[topology]") {
  const Topology five = testing::one_region("-----", 3);
  Topology two = five;
  Node node;
  node.name = "us-1";
  node.number = NodeNumber{9};
  node.region = RegionId{1};
  two.nodes.push_back(node);
  two.regions.push_back({"us", node.region, 1, 1, 1, {node.number}});
  CHECK_FALSE(next_revision_with(five, two, {{kFifth, true}}, false));
  CHECK_FALSE(next_revision_with(*next_revision(five, two, false), two, {{kFifth, true}}, false));
  CHECK(next_revision(settled_revision(fifth_goes_out()), two, false)->is_out(kFifth));
}

}  // namespace
}  // namespace atolldb::topology
