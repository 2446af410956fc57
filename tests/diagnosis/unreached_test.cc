// What the answers of all nodes say together of connections that carry nothing.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

using Json = nlohmann::ordered_json;

TEST_CASE("unreached: a node that answers, and that others do not reach, is named with them", "[diagnosis]") {
  const auto node = [](const std::string& name, const Json& reached) {
    Json out{{"node", name}, {"peers", Json::object()}};
    for (const auto& [peer, is] : reached.items()) out["peers"][peer] = {{"up", true}, {"reached", is}};
    return out;
  };
  const Json released{{"node", "ap-1"}, {"peers", {{"us-1", {{"up", true}}}}}};  // does not tell
  const Json away{{"node", "eu-2"}, {"unreachable", "no connection"}};
  CHECK(find_unreached(
            {node("eu-1", {{"us-1", true}, {"eu-2", false}}), node("us-1", {{"eu-1", true}}), released, away})
            .empty());
  CHECK(find_unreached({node("eu-1", {{"us-1", false}}), node("us-1", {{"eu-1", true}}), released, away}) ==
        std::vector<std::string>{"us-1 gets nothing from eu-1: see \"peer\" in their logs for the reason"});
}

TEST_CASE("unreached: a third region carries the traffic, the detour is named once for each region",
          "[diagnosis]") {
  const Json eu =
      Json::parse(R"({"node": "eu-1", "region": "eu", "regions": {"us": {"via": ["ap"]}, "ap": {"via": []}},
                                  "peers": {"us-1": {"reached": false, "via": "ap-1"}}})");
  const Json us = Json::parse(R"({"node": "us-1", "region": "us", "regions": {"eu": {}}, "peers": {}})");
  const std::vector<std::string> lines = find_detours({eu, eu, us});
  REQUIRE(lines.size() == 1);
  CHECK_THAT(lines.front(), Catch::StartsWith("eu reaches us via ap,"));
  CHECK(find_unreached({eu, us}).empty());
}

TEST_CASE("unreached: a node has just started, nothing is said of it yet", "[diagnosis]") {
  const auto lines = [](int64_t ms) {
    const Json peer{{"up", false}, {"reached", false}, {"unreached_ms", ms}};
    return find_unreached({Json{{"node", "eu-1"}, {"peers", {{"us-1", peer}}}},
                           Json{{"node", "us-1"}, {"peers", Json::object()}}})
        .size();
  };
  CHECK(lines(9'000) == 0);
  CHECK(lines(10'000) == 1);
}

TEST_CASE("links: a region is far behind, told unless its link is down", "[diagnosis]") {
  const auto node = [](bool connected, int ms) {
    return Json{{"region", "eu"}, {"regions", {{"us", {{"connected", connected}, {"behind_ms", ms}}}}}};
  };
  CHECK(find_lagging({node(true, 9'999), node(false, 90'000)}).empty());
  CHECK(find_lagging({node(true, 42'000), node(true, 0)}) ==
        std::vector<std::string>{"eu is 42 s behind us, so its reads return older data"});
}

TEST_CASE("links: a cut and a region that nobody hears, each is named once", "[diagnosis]") {
  const auto node = [](const char* home, const char* other, bool connected, bool cut) {
    return Json{{"region", home}, {"regions", {{other, {{"connected", connected}, {"cut", cut}}}}}};
  };
  const std::vector<Json> nodes{node("us", "eu", false, true),  node("eu", "us", false, false),
                                node("eu", "ap", false, false), node("us", "ap", false, false),
                                node("eu", "sa", false, false), node("eu", "sa", true, false)};
  const auto away = find_regions_away(nodes);
  REQUIRE(away.size() == 1);
  CHECK(away[0].starts_with("region ap is away: nothing of it arrives in eu, us,"));
}

}  // namespace atolldb::diagnosis
