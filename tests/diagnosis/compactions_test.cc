#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

TEST_CASE("compactions: half of a large file is unused or the disk is low, one is suggested", "[diagnosis]") {
  const auto find = [](double file, double reclaimable, bool is_low) {
    return find_compactions(Reports(
        1,
        {{"node", "eu-1"}, {"map_bytes", file}, {"reclaimable_bytes", reclaimable}, {"disk_low", is_low}}));
  };
  CHECK_THAT(find(10e9, 6e9, false).at(0), Catch::StartsWith("`atoll node compact eu-1` would free about"));
  CHECK(find(10e9, 3e9, false).empty());
  CHECK(find(10e9, 3e9, true).size() == 1);
  CHECK(find(10e6, 9e6, true).empty());
}

}  // namespace
}  // namespace atolldb::diagnosis
