// What a changed topology file may not move: said in words that name the region and what is different.

#include "topology/region_placement.h"

#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"

namespace atolldb::topology {
namespace {

using testing::one_region;

Topology parsed(const std::string& text) {
  const auto topology = parse(text, "t.toml");
  if (!topology) FAIL(topology.error().message);
  return *topology;
}

std::string changed(const Topology& to, const Topology& from) {
  return difference(placements_of(to), placements_of(from));
}

TEST_CASE("region placement: nodes, quorums, zones or seed differ, said with the region", "[topology]") {
  const Topology three = one_region("---", 3);
  CHECK(changed(one_region("------", 3), three) ==
        "found 6 nodes (number 1, 2, 3, 4, 5, 6) in region eu, expected 3 nodes (number 1, 2, 3)");
  CHECK(changed(three, one_region("----", 3)) ==
        "found 3 nodes (number 1, 2, 3) in region eu, expected 4 nodes (number 1, 2, 3, 4)");
  Topology other = three;
  other.regions[0].w = 3;
  CHECK(changed(other, three) == "found n = 3, r = 2, w = 3 in region eu, expected n = 3, r = 2, w = 2");
  CHECK_THAT(changed(one_region("aabb", 2), one_region("abab", 2)), Catch::Contains("found other zones"));
  CHECK_THAT(changed(one_region("----", 2, 8), one_region("----", 2)), Catch::Contains("region eu"));
}

TEST_CASE("region placement: addresses, ports, keys, names of nodes and settings differ, nothing moves",
          "[topology]") {
  const Topology small = parsed(std::string(testing::kSmall));
  for (const auto& [old, replacement] : std::vector<std::pair<std::string, std::string>>{
           {"\"127.0.0.1\"", "\"eu-1.example\""},
           {"7001", "7009"},
           {"RKW{F*j<(9o3c#ba6[[7hREK$ca#h:o)Q[Kuy2<q", "rq:rM>}U?@Lns47E1%kR.o@n%FcmmsL/@{H8]yf7"},
           {"\"eu-1\"", "\"paris\""},
           {"n = 1\n", "n = 1\ndurability = \"periodic\"\n"}}) {
    const Topology other = parsed(testing::small_with(old, replacement));
    CHECK(changed(other, small).empty());
    CHECK(other.file_digest() != small.file_digest());
  }
}

TEST_CASE("region placement: region more or less at the end, nothing moves; another order does",
          "[topology]") {
  const Topology two = parsed(std::string(testing::kSmall));
  RegionPlacements one = placements_of(two);
  one.pop_back();
  CHECK(difference(placements_of(two), one).empty());
  CHECK(difference(one, placements_of(two)).empty());
  const Topology swapped = parsed(
      testing::small_with("\"eu\"\n\n[[region]]\nname = \"us\"", "\"us\"\n\n[[region]]\nname = \"eu\""));
  CHECK(changed(swapped, two) == "found the regions in the order us, eu, expected eu, us");
  CHECK(swapped.file_digest() != two.file_digest());
}

TEST_CASE("topology digest: layout, comments, and order of nodes differ, the file is the same",
          "[topology]") {
  const Topology small = parsed(std::string(testing::kSmall));
  std::string text = "# a comment\n" + std::string(testing::kSmall);
  const size_t first = text.find("[[node]]"), second = text.find("[[node]]", first + 1),
               third = text.find("[[node]]", second + 1);
  const std::string node = text.substr(first, second - first);
  text.insert(third, node).erase(first, node.size());
  CHECK(parsed(text).file_digest() == small.file_digest());
}

}  // namespace
}  // namespace atolldb::topology

#if defined(__x86_64__) && defined(__GLIBCXX__)
TEST_CASE("topology: programs built with libatoll.so.0.7, they have one of the same size", "[topology]") {
  CHECK(sizeof(atolldb::topology::Topology) == 224);
  CHECK(sizeof(atolldb::topology::Region) == 120);
}
#endif
