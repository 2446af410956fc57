#include "client/learned_topology.h"

#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"
#include "topology/region_steps.h"

namespace atolldb::client {
namespace {

using topology::testing::small_regions;

TEST_CASE("learned topology: the client's region ids stay, and new regions follow once they serve",
          "[client]") {
  const RegionId first{0}, second{1}, third{2}, fourth{3};
  auto cluster =
      *next_revision(topology::Revision(small_regions("abc")), small_regions("c"), true, {first, second});
  cluster = after_step(after_step(cluster, first), second);
  cluster = *next_revision(cluster, small_regions("cd"), true);
  const topology::Topology known = small_regions("bc");
  CHECK(present_regions(learned_topology(known, cluster)) == std::vector{second});

  const topology::Topology learned = learned_topology(known, after_step(cluster, fourth));
  CHECK(present_regions(learned) == std::vector{second, third});
  CHECK(learned.find("d-1")->region == third);
  CHECK(learned.find("b-1") != nullptr);  // It may still owe answers.
}

TEST_CASE("learned topology: a region that the cluster does not have yet is kept", "[client]") {
  CHECK(present_regions(learned_topology(small_regions("ab"), small_regions("a"))).size() == 2);
}

}  // namespace
}  // namespace atolldb::client
