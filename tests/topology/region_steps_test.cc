// The revisions by which regions come and go, and the files that are refused.

#include "topology/region_steps.h"

#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"

namespace atolldb::topology {
namespace {

using testing::small_regions;

constexpr RegionId kA{0}, kB{1}, kC{2};

Revision applied(const Revision& now, std::string_view regions, const std::vector<RegionId>& dead = {}) {
  const auto next = next_revision(now, small_regions(regions), true, dead);
  if (!next) FAIL(next.error().message);
  return *next;
}

Revision completed(Revision now, RegionId region) {
  while (now.changes_regions()) now = after_step(now, region);
  return now;
}

std::string refusal(const Revision& now, std::string_view regions, const std::vector<RegionId>& dead = {}) {
  const auto next = next_revision(now, small_regions(regions), true, dead);
  return next ? "" : next.error().message;
}

TEST_CASE("region steps: a removed region keeps its place, and a new one gets the next", "[topology]") {
  const Revision leaving = applied(small_regions("ab"), "b");
  CHECK(leaving.step_of(kA) == RegionStep::giving_notice);
  CHECK(leaving.has_region(kA));
  const Revision added = applied(completed(leaving, kA), "bc");
  CHECK(present_regions(added.file) == std::vector{kB, kC});
  CHECK(added.step_of(kC) == RegionStep::arriving);
  CHECK(without_empty_places(added.file).file_hash() == small_regions("bc").file_hash());
}

TEST_CASE("region steps: additions and removals can be taken back until nodes have left", "[topology]") {
  const Revision closed = after_step(applied(small_regions("ab"), "b"), kA);
  CHECK(applied(closed, "ab").regions.empty());
  CHECK_THAT(refusal(after_step(closed, kA), "ab"), Catch::Contains("has left the cluster"));
  const Revision withdrawn = applied(applied(small_regions("a"), "ab"), "a");
  CHECK(withdrawn.regions.empty());
  CHECK(withdrawn.file.regions.size() == 1);
}

TEST_CASE("region steps: changes come one at a time, but a dead region never waits", "[topology]") {
  CHECK_THAT(refusal(small_regions("ab"), "bc"), Catch::Contains("expected one"));
  const Revision arriving = applied(small_regions("ab"), "abc");
  CHECK_THAT(refusal(arriving, "abcd"), Catch::Contains("still being added"));
  CHECK_THAT(refusal(arriving, "c", {kA, kB}), Catch::Contains("keeps no region"));
  const Revision given_up = applied(arriving, "bc", {kA});
  CHECK(given_up.step_of(kA) == RegionStep::levelling);
  CHECK(given_up.has_left(NodeNumber{1}));
}

TEST_CASE("region steps: a node that starts with an outdated file brings no region back", "[topology]") {
  const Revision now = completed(applied(small_regions("ab"), "a", {kB}), kB);
  CHECK(with_edited_file(now, small_regions("a")));
  CHECK_FALSE(with_edited_file(now, small_regions("ab")));
}

TEST_CASE("region steps: regions that gave each other up adopt nothing from each other", "[topology]") {
  const Revision before(small_regions("ab"));
  const Revision in_a = applied(before, "a", {kB}), in_b = completed(applied(before, "b", {kA}), kA);
  CHECK(has_split(in_a, kA, in_b));
  CHECK(has_split(in_b, kB, in_a));
  CHECK_FALSE(has_split(before, kA, in_b));  // It has only missed the news.
  CHECK_FALSE(has_split(in_b, kB, before));
}

}  // namespace
}  // namespace atolldb::topology
