// What is said of disks and clocks below the table of `atoll status`.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {
namespace {

using Json = nlohmann::ordered_json;

TEST_CASE("remarks: a node is catching up, one line names it", "[diagnosis]") {
  const Lines lines =
      find_catching_up({Json{{"node", "eu-1"}, {"catching_up", false}},
                        Json{{"node", "eu-2"}, {"catching_up", true}}, Json{{"node", "eu-3"}}});
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].starts_with("eu-2 is catching up"));
}

TEST_CASE("remarks: a partition approaches a limit of its size, one line names it", "[diagnosis]") {
  const Placement placement{.by_slots = true, .whole_databases = kUsualWholeDatabases};
  const auto found = [&](uint64_t gib, uint64_t leaf_mib, uint64_t free_gib) {
    const Json size{{"partition", 1}, {"bytes", gib << 30}, {"largest_leaf_bytes", leaf_mib << 20}};
    const Json node{{"node", "eu-1"},
                    {"disk_bytes", uint64_t{1} << 40},
                    {"disk_free_bytes", free_gib << 30},
                    {"largest_partitions", Json::array({size})}};
    return find_large_partitions(placement, {node, Json{{"node", "eu-2"}}});
  };
  CHECK(found(7, 29, 100).empty());
  CHECK(found(9, 37, 100).at(0).starts_with("partition 1 (database 1) holds about 9.0 GiB: above 24 GiB"));
  CHECK_THAT(found(1, 40, 100).at(0), Catch::Contains("40.0 MiB in one key range"));
  CHECK(found(2, 9, 3).at(0).ends_with("is free on eu-1"));
}

TEST_CASE("remarks: long syncs are postponed or merged by a coordinator, a line each", "[diagnosis]") {
  const Json node = Json::parse(R"({"node": "eu-1", "long_syncs": [{"partition": 1, "postponed_ms": 9000},
      {"partition": 2, "postponed_ms": 0}, {"partition": 3, "postponed_ms": 5000}]})");
  const Lines lines = find_long_syncs({}, {node, Json{{"node", "eu-2"}}});
  REQUIRE(lines.size() == 2);
  CHECK_THAT(lines[0], Catch::Contains("of partition 1, partition 3 until") && Catch::Contains("in 5 s"));
  CHECK(lines[1].starts_with("eu-1 receives a long sync of partition 2 as"));
}

TEST_CASE("remarks: a repair runs, stands still or has begun again, a line each", "[diagnosis]") {
  Json node =
      Json::parse(R"({"node": "eu-3", "repair": {"partitions": 2, "age_ms": 9000, "bytes_done": 1048576,
      "bytes_left": 629145600, "bytes_per_second": 1048576, "stalled_ms": 59000, "obstacle": "eu-1 is down"}})");
  CHECK(find_repairs({node, Json{{"node", "eu-2"}}}) ==
        Lines{"eu-3 is fetching 2 partitions: 1.0 MiB done, about 600.0 MiB left, at 1.0 MiB/s, for about 10 "
              "min"});
  CHECK(find_stalled_repairs({node}).empty());
  node["repair"]["stalled_ms"] = 61'000;
  node["repair"]["latest_restarts"] = Json::parse(R"([{"ago_ms": 700000, "why": "interrupted"},
      {"ago_ms": 5000, "partition": 7, "from": "eu-1", "why": "log_lost", "log_bytes_needed": 2147483648}])");
  const Lines lines = find_stalled_repairs({node});
  REQUIRE(lines.size() == 2);
  CHECK(lines[0] == "the repair of eu-3 has made no progress for 61 s: eu-1 is down");
  CHECK_THAT(lines[1], Catch::Contains("partition 7 again") && Catch::Contains("its log needed 2.0 GiB"));
}

TEST_CASE("remarks: a partition grows where W = N, one line warns of syncs", "[diagnosis]") {
  topology::Topology topology;
  topology.placement.by_slots = true;
  topology.regions.push_back({.name = "eu", .n = 1, .r = 1, .w = 1, .nodes = {NodeNumber{1}}});
  topology.nodes.resize(1);
  const auto found = [&](uint64_t mib) {
    const Json size{{"partition", 1}, {"bytes", mib << 20}};
    return find_regions_without_spare(topology, {Json{{"largest_partitions", Json::array({size})}}});
  };
  CHECK(found(100).empty());
  topology.regions.push_back({.name = "us", .nodes = {NodeNumber{2}, NodeNumber{3}, NodeNumber{4}}});
  topology.nodes.resize(4);
  CHECK(found(50).empty());
  REQUIRE(found(100).size() == 1);
  CHECK_THAT(found(100)[0], Catch::Contains("requests in eu will wait"));
}

TEST_CASE("remarks: little room and clocks that are off, a line each; nodes that do not say, none",
          "[diagnosis]") {
  const Json well{{"node", "eu-1"}, {"disk_low", false}, {"clock_ahead_ms", -300}};
  const Json silent{{"node", "eu-2"}, {"unreachable", "no connection"}};
  CHECK(find_remarks({well, silent}).empty());
  const Json full{
      {"node", "eu-3"}, {"disk_low", true}, {"disk_bytes", 107374182400}, {"disk_free_bytes", 5368709120}};
  const Json ahead{{"node", "us-1"}, {"clock_ahead_ms", 7'200'000}},
      behind{{"node", "us-2"}, {"clock_ahead_ms", -10'000}};
  CHECK(find_remarks({well, full, ahead, behind}) ==
        std::vector<std::string>{"eu-3 has little room left on its disk: 5.0 GiB of 100.0 GiB",
                                 "the clock of us-1 is 7200 s ahead of the others'",
                                 "the clock of us-2 is 10 s behind the others'"});
}

TEST_CASE("remarks: nodes wait for others to be upgraded, those are named once", "[diagnosis]") {
  const Json first{{"node", "eu-1"}, {"awaits_upgrade_of", {"us-1", "eu-3"}}};
  const Json second{{"node", "eu-2"}, {"awaits_upgrade_of", {"eu-3"}}},
      well{{"awaits_upgrade_of", Json::array()}};
  const auto lines = find_remarks({first, second, well});
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].ends_with(": eu-3, us-1"));
}

TEST_CASE("remarks: a node runs a version that is too old, it is named once", "[diagnosis]") {
  const Json first{{"node", "eu-1"}, {"too_old", {"eu-3"}}}, second{{"node", "eu-2"}, {"too_old", {"eu-3"}}};
  const auto lines = find_remarks({first, second});
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].ends_with("upgrade and restart them: eu-3"));
}

TEST_CASE("remarks: two nodes hold different rows, said once whoever has noticed", "[diagnosis]") {
  const Json first{{"node", "us-1"}, {"differing", {{"eu-1", {3, 7}}}}},
      second{{"node", "eu-1"}, {"differing", {{"us-1", {3}}}}};
  const auto lines = find_lasting_differences({first, second});
  REQUIRE(lines.size() == 1);
  CHECK(lines[0].starts_with("eu-1 and us-1 hold different rows in 2 partitions"));
}

TEST_CASE("remarks: updates or rows are missing, a lasting difference; lag and cut links, none",
          "[diagnosis]") {
  const Json lacks{{"node", "us-1"}, {"lacking", {{"eu-1", {3}}}}},
      damaged{{"node", "us-2"}, {"leaves_missing", 2}},
      lags{{"node", "eu-1"}, {"regions", {{"us", {{"lag_entries", 9}, {"cut", true}}}}}};
  const auto lines = find_lasting_differences({lacks, damaged, lags});
  REQUIRE(lines.size() == 2);
  CHECK(lines[0].starts_with("us-1 lacks updates in 1 partition that eu-1 has"));
  CHECK(lines[1].starts_with("us-2 has damaged or missing rows"));
}

TEST_CASE("remarks: token secrets are missing or differ, the nodes are named", "[diagnosis]") {
  const Json first{{"node", "eu-1"}, {"token_key", "aa"}}, second{{"node", "eu-2"}, {"token_key", "aa"}},
      other{{"node", "eu-3"}, {"token_key", "bb"}}, none{{"node", "us-1"}, {"token_key", nullptr}},
      older{{"node", "us-2"}};
  CHECK(find_remarks({first, second, older}).empty());
  CHECK_THAT(find_remarks({first, second, other, none}).at(0),
             Catch::Contains("(no token.key on us-1; secret aa on eu-1, eu-2; secret bb on eu-3)"));
  CHECK(find_remarks({none, older}).at(0).ends_with("forge session tokens: us-1"));
}

}  // namespace
}  // namespace atolldb::diagnosis
