// The figures on lag and possible loss that `atoll status` and a backup derive from the nodes' reports.

#include "region/services/diagnosis/links.h"

#include <catch2/catch.hpp>

#include "tools/atoll/connect/lagging_regions.h"

namespace atolldb::diagnosis {
namespace {

Json report_of_eu(const char* view) { return {{"region", "eu"}, {"regions", {{"us", Json::parse(view)}}}}; }
Json report_of_us(const char* view) { return {{"region", "us"}, {"regions", {{"eu", Json::parse(view)}}}}; }

}  // namespace

TEST_CASE("links: one direction is slow, the sender with the oldest update names the limit", "[diagnosis]") {
  Reports nodes{
      report_of_eu(R"({"lag_entries":5,"unacknowledged_ms":29000,"round_trip_ms":190,"limit":"link"})"),
      report_of_eu(R"({"lag_entries":2,"unacknowledged_ms":300,"round_trip_ms":80,"limit":"receiver"})"),
      report_of_eu(R"({"behind_ms":40,"limit":"none"})"),
      report_of_us(R"({"behind_ms":28000,"round_trip_ms":85,"limit":"none"})")};
  const Json expected = Json::parse(R"([
      {"from":"eu","to":"us","state":"up","round_trip_ms":190,"lag_ms":29000,"waiting_updates":7,"limit":"link"},
      {"from":"us","to":"eu","state":"up","round_trip_ms":85,"lag_ms":40,"waiting_updates":0,"limit":"none"}])");
  CHECK(links_json(survey_links(nodes)).dump() == expected.dump());
  CHECK(find_lagging(nodes) == Lines{"us is 29 s behind eu, so its reads return older data: the link is too "
                                     "slow for the writes of eu"});
  nodes[1]["regions"]["us"]["unacknowledged_ms"] = 31'000;
  CHECK_THAT(find_lagging(nodes).at(0), Catch::EndsWith("the nodes of us apply the writes too slowly"));
}

TEST_CASE("links: the receiver has a full disk, the disk is named as the cause", "[diagnosis]") {
  Reports nodes{report_of_eu(R"({"unacknowledged_ms":29000,"limit":"receiver"})"), report_of_us("{}")};
  nodes[0].update({{"node", "eu-1"}, {"disk_full", true}});
  CHECK_THAT(find_lagging(nodes).at(0), Catch::EndsWith("too slowly"));
  nodes[1].update({{"node", "us-1"}, {"disk_full", true}});
  CHECK_THAT(find_lagging(nodes).at(0), Catch::EndsWith("older data: these nodes have full disks: us-1"));
}

TEST_CASE("links: nodes are older or do not answer, their figures are unknown", "[diagnosis]") {
  const auto links = survey_links({report_of_eu(R"({"lag_entries":5,"behind_ms":700})"),
                                   Json{{"region", "us"}, {"unreachable", "down"}}});
  REQUIRE(links.size() == 2);
  CHECK_FALSE(links[0].round_trip_ms.has_value());
  CHECK_FALSE(links[0].limit.has_value());
  CHECK_FALSE(links[1].waiting_updates.has_value());
  CHECK(links[1].lag_ms == 700);
}

TEST_CASE("links: an older node has writes that no other region has, their age is the lag", "[diagnosis]") {
  Json older = report_of_eu("{}");
  older["only_here_ms"] = 29'000;
  CHECK(survey_links({older, report_of_us(R"({"behind_ms":0})")}).at(0).lag_ms == 29'000);
}

TEST_CASE("links: a link is down, it has a lag but neither a round trip nor a limit", "[diagnosis]") {
  const Reports nodes{report_of_eu(R"({"round_trip_ms":80,"limit":"link"})"),
                      report_of_us(R"({"connected":false,"behind_ms":60000})")};
  const RegionLink link = survey_links(nodes).at(0);
  CHECK(state_of(link) == "down");
  CHECK(link.lag_ms == 60'000);
  CHECK_FALSE(link.round_trip_ms.has_value());
  CHECK_FALSE(link.limit.has_value());
  CHECK(find_lagging(nodes).empty());
}

TEST_CASE("links: writes are in one region only, their updates are not counted as writes", "[diagnosis]") {
  CHECK(find_remarks({Json{{"region", "eu"}, {"only_here", 55}, {"only_here_ms", 12'300}}}) ==
        Lines{"losing eu would lose up to the last 13 s of its acknowledged writes, which no other region "
              "has yet"});
}

TEST_CASE("links: a region lags by five seconds or is cut off, a backup is warned", "[diagnosis]") {
  const auto warns = [](const char* view) {
    return !tools::lagging_regions(report_of_eu(view).dump()).empty();
  };
  CHECK_FALSE(warns(R"({"behind_ms":4999})"));
  CHECK(warns(R"({"behind_ms":5000})"));
  CHECK(warns(R"({"cut":true,"via":[]})"));
  CHECK_FALSE(warns(R"({"cut":true,"via":["ap"]})"));
}

}  // namespace atolldb::diagnosis
