// What the answers of all nodes say together of partitions that nobody serves.

#include <catch2/catch.hpp>
#include <set>

#include "region/services/diagnosis/checks.h"
#include "region/services/diagnosis/diagnosis.h"
#include "tools/atoll/connect/dev_layout.h"

namespace atolldb::diagnosis {
namespace {

using Json = nlohmann::ordered_json;

Json answer(const std::string& node, const std::set<uint32_t>& unserved, const std::string& why = "") {
  Json out{{"node", node}, {"unserved_partitions", unserved}, {"why_unserved", Json::object()}};
  for (const uint32_t p : unserved) out["why_unserved"][std::to_string(p)] = why;
  return out;
}

TEST_CASE(
    "unserved: all replicas that answer say so, it counts; one of them serves, it is that node's matter",
    "[diagnosis]") {
  const topology::Topology topology =
      tools::make_topology({});  // each region's three nodes have all partitions
  const Json silent{{"node", "eu-3"}, {"unreachable", "no connection"}};
  const Unserved none = find_unserved(topology, {answer("eu-1", {}), answer("eu-2", {}), silent});
  CHECK(none.partitions == 0);
  CHECK(none.regions.empty());
  const Unserved two =
      find_unserved(topology, {answer("eu-1", {3, 7}, "few"), answer("eu-2", {3, 7, 9}, "few"), silent});
  CHECK(two.partitions == 2);
  CHECK(two.regions.at(0).lines ==
        std::vector<std::string>{"eu: 2 of 256 partitions are not served", "  partitions 3, 7: few",
                                 "eu-2 does not reach those who serve partition 9: few"});
}

TEST_CASE("unserved: a node is up and has not reported, it counts for writes and hides nothing",
          "[diagnosis]") {
  const Json quiet{{"node", "eu-2"}, {"unreachable", "up, too old to report"}, {"votes", true}};
  const topology::Topology topology = tools::make_topology({});
  CHECK(find_unserved(topology, {answer("eu-1", {}), quiet}).regions.empty());
  CHECK(find_unserved(topology, {answer("eu-1", {3}), quiet}).partitions == 1);
}

TEST_CASE("unserved: an older node gives no reasons, counted without them", "[diagnosis]") {
  const Json older{{"node", "eu-1"}, {"unserved_partitions", {3}}};
  CHECK(find_unserved(tools::make_topology({}), {older, answer("eu-2", {3})}).regions.at(0).lines ==
        std::vector<std::string>{"eu: 1 of 256 partitions are not served"});
}

TEST_CASE("unserved: fewer than w replicas are up, told although reads go on", "[diagnosis]") {
  const Json silent{{"node", "eu-3"}, {"unreachable", "no connection"}};
  topology::Topology topology = tools::make_topology({});
  const auto lines = [&] {
    const Unserved found = find_unserved(topology, {answer("eu-1", {}), answer("eu-2", {}), silent});
    return found.regions.empty() ? Lines() : found.regions[0].lines;
  };
  CHECK(lines().empty());
  topology.regions[0].w = 3;
  REQUIRE(lines().size() == 2);
  CHECK(lines()[1].ends_with("#recovering-from-the-loss-of-a-quorum"));
  CHECK(lines()[0].starts_with(
      "eu: 256 of 256 partitions take no writes, which need w = 3 replicas: start eu-3"));
}

TEST_CASE("unserved: the nodes go by another file than the one at hand, which says nothing of their rings",
          "[diagnosis]") {
  topology::Topology topology = tools::make_topology({});
  topology.regions[0].w = 3;
  Json other = answer("eu-1", {});
  other["topology"] = "of another file";
  CHECK(find_unserved(topology, {other, answer("eu-2", {})}).regions.empty());
}

TEST_CASE("unserved: all nodes answer but requests are refused, the status fails", "[diagnosis]") {
  topology::Topology topology = tools::make_topology({});
  const auto fails = [&topology](size_t affected, const Json& state) {
    Reports nodes;
    for (const char* name : {"eu-1", "eu-2", "eu-3"}) {
      nodes.emplace_back(answer(name, {}))["region"] = "eu";
      if (nodes.size() <= affected) nodes.back().update(state);
    }
    return diagnose(topology, nodes, {}, {}).fails;
  };
  for (const Json& state : {Json{{"standing", "joining"}}, Json{{"disk_full", true}}}) {
    CHECK(!fails(1, state));
    CHECK(fails(2, state));
    CHECK(fails(3, state));
  }
}

}  // namespace
}  // namespace atolldb::diagnosis
