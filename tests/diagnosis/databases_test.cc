// The summary of databases, and the findings about caches and fences.

#include "region/services/diagnosis/databases.h"

#include <catch2/catch.hpp>

namespace atolldb::diagnosis {
namespace {

constexpr Placement kFourPartitions{{}, 4};

Json cache_report(const std::string& node, const char* field, uint64_t value) {
  const Json entry{
      {"number", 2}, {"cache_bytes_max", 4 << 20}, {"partitions", 3}, {"evicted", 5}, {field, value}};
  return {{"node", node}, {"region", node.substr(0, 2)}, {"databases", Json::array({entry})}};
}

TEST_CASE("databases: the size is one copy in the largest region, and counters are sums", "[diagnosis]") {
  const Reports nodes{cache_report("eu-1", "bytes", 200), cache_report("eu-2", "bytes", 400),
                      cache_report("us-1", "bytes", 30),
                      Json{{"node", "eu-3"}, {"region", "eu"}, {"partitions", 3}}};
  const auto found = survey_databases(kFourPartitions, nodes);
  REQUIRE(found.size() == 1);
  CHECK(found[0].bytes.value_or(0) == 400);
  CHECK(found[0].evicted == 15);
}

TEST_CASE("databases: each finding has a remedy, and ends by itself", "[diagnosis]") {
  const auto find = [](const char* field, uint64_t ms) {
    return find_database_troubles(kFourPartitions, Reports(1, cache_report("eu-1", field, ms)));
  };
  const auto remedy = Catch::Contains("atoll topology database 2 --cache");
  CHECK_THAT(find("over_limit_ms", 60'000).at(0), Catch::Contains("above its limit") && remedy);
  CHECK_THAT(find("oversized_age_ms", 0).at(0), Catch::Contains("1.0 MiB") && remedy);
  CHECK_THAT(find("fences_dropped_age_ms", 0).at(0), Catch::Contains("may be undone") && remedy);
  CHECK_THAT(find("refused_age_ms", 0).at(0), Catch::Contains("OOM") && remedy);
  CHECK_THAT(find("fenced_ranges", 1).at(0), Catch::Contains("drops ranges") && remedy);
  CHECK(find("partitions_over_fence_limit", 1).empty());
  CHECK(find("refused_age_ms", 600'000).empty());
  CHECK(find("over_limit_ms", 59'000).empty());
  CHECK(find("oversized_age_ms", 600'000).empty());
  CHECK(find("fences_dropped_age_ms", 600'000).empty());
}

}  // namespace
}  // namespace atolldb::diagnosis
