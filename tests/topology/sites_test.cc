#include "topology/sites.h"

#include <catch2/catch.hpp>

#include "tests/topology/small_topology.h"
#include "topology/change.h"
#include "topology/format.h"
#include "topology/reverts.h"

namespace atolldb::topology {
namespace {

// Returns kSmall as one stretched region with the sites a, b and c, and then with `old` replaced.
Result<Topology> stretched_with(const std::string& old = "", const std::string& replacement = "") {
  std::string text(testing::kSmall.substr(0, testing::kSmall.find("[[link]]")));
  const auto replace = [&](const std::string& from, const std::string& to) {
    text.replace(text.find(from), from.size(), to);
  };
  replace("n = 1", "n = 3");
  replace("[[region]]\nname = \"us\"", "stretched = true\nhome_zone = \"a\"");
  replace("\"us\"", "\"eu\"");
  replace("number = 1", "number = 1\nzone = 'a'");
  replace("number = 2", "number = 2\nzone = 'b'");
  replace("number = 3", "number = 3\nzone = 'c'");
  replace(old, replacement);
  return parse(text, "t.toml");
}

TEST_CASE("stretched topology: only its own settings, has whole databases and survives formatting",
          "[topology]") {
  const Topology read = *parse(format_to_edit(*stretched_with("true", "true\nzone_delay_ms = 40")), "t.toml");
  CHECK(read.is_stretched());
  CHECK(read.regions[0].home_zone == "a");
  CHECK(read.regions[0].zone_delay_ms == 40);
  CHECK(read.placement.whole_databases == kAllDatabases);
  CHECK(read.first_format == kFirstStretchedFormat);
}

TEST_CASE("stretched topology: an unsafe setting, is refused at its place", "[topology]") {
  const std::vector<std::vector<std::string>> cases{
      {"n = 3", "r = 1", "6:5: found r = 1 with n = 3"},
      {"true", "true\nw = 1\nr = 3", "12:5: found w = 1 with n = 3"},
      {"n = 3", "durability = 'periodic'", "6:14: found durability"},
      {"seed", "placement = 'hash'\nseed", "3:13: found placement"},
      {"seed", "first_format = 14\nseed", "3:16: found first_format"},
      {"zone = 'b'", "", "\"eu-2\" without a zone"},
      {"\"a\"", "\"d\"", "12:13: found home_zone = \"d\" and no node in that zone, expected one of a, b, c"},
      {"true", "false", "12:13: found home_zone without stretched = true"},
      {"[[node]]", "[[region]]\nname = 'us'\n[[node]]", "14:1: found the second region"}};
  for (const auto& one : cases) {
    const auto read = stretched_with(one[0], one[1]);
    CHECK_THAT(read ? one[1] : read.error().message, Catch::Contains(one[2]));
  }
}

TEST_CASE("stretched topology: a running cluster, changes its home but not its kind", "[topology]") {
  const Topology before = *stretched_with(), after = *stretched_with("\"a\"", "\"b\"");
  CHECK(change_of(before, after).done == std::vector<std::string>{"home_zone b, was a"});
  Revision next = *next_revision(before, after, true);
  CHECK(!next.moves());
  note_replaced(before, next);
  CHECK(find_reverts(before, next, before) == std::vector<std::string>{"home_zone"});
  Topology plain = before;
  plain.regions[0].stretched = false;
  plain.regions[0].home_zone.clear();
  plain = *parse(format(plain), "t.toml");
  CHECK_THAT(next_revision(before, plain, true).error().message, Catch::Contains("created with stretched"));
  CHECK_THAT(next_revision(plain, before, true).error().message, Catch::Contains("without stretched"));
}

TEST_CASE("vital sites: various layouts, are those without which a quorum is missing", "[topology]") {
  using Vital = std::vector<VitalSite>;
  for (const char* zones : {"abc", "aabc", "aaabc", "aabbcc", "abcd"})
    CHECK(find_vital_sites(testing::stretched_over(zones, 3)).empty());
  for (const char* zones : {"aabbc", "aaabbc", "aabbcc"})
    CHECK(find_vital_sites(testing::stretched_over(zones, 5)).empty());
  CHECK(find_vital_sites(testing::stretched_over("aabc", 4)) == Vital{{"a", false}});
  CHECK(find_vital_sites(testing::stretched_over("aaabc", 5)) == Vital{{"a", true}});
  CHECK(find_vital_sites(testing::stretched_over("aabb", 3)) == Vital{{"a", true}, {"b", true}});
}

}  // namespace
}  // namespace atolldb::topology
