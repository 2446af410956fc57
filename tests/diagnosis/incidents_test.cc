// One incident is one finding, and a second incident is not hidden by the first.

#include "region/services/diagnosis/incidents.h"

#include <catch2/catch.hpp>

#include "tools/atoll/connect/dev_layout.h"

namespace atolldb::diagnosis {
namespace {

// The reports of three regions with three nodes each.
struct Troubled {
  Troubled() {
    for (const topology::Node& node : topology.nodes) {
      const std::string home = topology.region(node.region).name;
      nodes.push_back({{"node", node.name}, {"region", home}, {"unserved_partitions", Json::array()}});
      for (const topology::Region& other : topology.regions)
        if (other.name != home) nodes.back()["regions"][other.name] = {{"connected", true}};
    }
  }
  void set_link(const std::string& a, const std::string& b, const Json& view) {
    for (Json& node : nodes) {
      if (node["region"] != a && node["region"] != b) continue;
      const std::string other = node["region"] == a ? b : a;
      node["regions"][other] = view;
      node["suspicions"].push_back({{"peer", other + "-1"}});
    }
  }
  void kill(const std::string& name) {
    for (Json& node : nodes)
      if (node["node"] == name)
        node = {{"node", name}, {"region", name.substr(0, 2)}, {"unreachable", "no connection"}};
      else if (!node.contains("unreachable"))
        node["suspicions"].push_back({{"peer", name}});
  }
  std::vector<Finding> findings() const {
    return diagnose(topology, nodes, {}, find_absences(nodes)).findings;
  }
  Lines problems() const {
    Lines texts;
    for (const Finding& finding : findings())
      if (finding.severity != Severity::note) texts.push_back(finding.text);
    return texts;
  }

  topology::Topology topology = tools::make_topology({});
  Reports nodes;
};

TEST_CASE("incidents: each cause is one problem, with its symptoms as details", "[diagnosis]") {
  Troubled at;
  REQUIRE(at.problems().empty());
  SECTION("a link fails, and is relayed") {
    at.set_link("eu", "us", {{"via", {"ap"}}});
    CHECK(at.problems() == Lines{"the link between eu and us has failed, and its traffic goes through ap"});
  }
  SECTION("a link is cut, and a node fails") {
    at.set_link("eu", "us", {{"connected", false}, {"cut", true}});
    at.kill("us-1");
    CHECK(at.problems() ==
          Lines{"us-1 does not answer", "the link between eu and us is cut: `atoll dev heal` restores it"});
    CHECK(at.findings().at(0).details.at(0).starts_with("us-1 is suspected"));
  }
  SECTION("a region is cut off, and then dies") {
    for (const char* other : {"us", "ap"}) at.set_link("eu", other, {{"connected", false}});
    at.nodes[0]["only_here_ms"] = 60'000;
    CHECK(at.problems() == Lines{"region eu is cut off from the other regions"});
    CHECK_THAT(at.findings().at(0).details.at(0), Catch::Contains("no other region has"));
    for (const char* name : {"eu-1", "eu-2", "eu-3"}) at.kill(name);
    CHECK(at.problems() == Lines{"eu-1, eu-2, eu-3 do not answer"});
  }
  SECTION("a region loses its quorum") {
    for (const char* name : {"eu-2", "eu-3"}) at.kill(name);
    at.nodes[0]["unserved_partitions"] = {3};
    CHECK(at.problems() == Lines{"eu: 1 of 256 partitions are not served"});
    CHECK(at.findings().at(0).details.at(0) == "eu-2, eu-3 do not answer");
  }
  SECTION("no cause explains a suspicion") {
    at.kill("us-1");
    at.nodes[0]["suspicions"].push_back({{"peer", "eu-2"}});
    CHECK(at.problems() == Lines{"us-1 does not answer", "some nodes are not heard by all of their peers"});
  }
}

}  // namespace
}  // namespace atolldb::diagnosis
