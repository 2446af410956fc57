// The diagnosis of a stretched cluster speaks of sites, and says which further loss would stop the cluster.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"
#include "region/services/diagnosis/diagnosis.h"
#include "tools/atoll/connect/dev_layout.h"

namespace atolldb::diagnosis {
namespace {

struct Stretched {
  explicit Stretched(const std::vector<uint32_t>& sizes) {
    tools::DevSpec spec;
    spec.regions.resize(sizes.size());
    spec.site_nodes = sizes;
    topology = tools::make_topology(spec);
    for (const topology::Node& node : topology.nodes)
      nodes.push_back({{"node", node.name}, {"region", "sites"}, {"unserved_partitions", Json::array()}});
  }
  // The arguments are the beginnings of node names.
  void deafen(const std::string& witnesses, const std::string& peers) {
    for (Json& node : nodes)
      for (const topology::Node& peer : topology.nodes) {
        if (!node.value("node", "").starts_with(witnesses) || !peer.name.starts_with(peers) ||
            node.contains("unreachable"))
          continue;
        node["peers"][peer.name]["up"] = false;
        node["suspicions"].push_back({{"peer", peer.name}});
      }
  }
  void kill(const std::string& names) {
    for (Json& node : nodes)
      if (const std::string name = node.value("node", ""); name.starts_with(names))
        node = {{"node", name}, {"region", "sites"}, {"unreachable", "no connection"}};
    deafen("", names);
  }
  Diagnosis found() const { return diagnose(topology, nodes, {}, find_absences(nodes)); }
  std::string resilience() const { return found().stretched.value("resilience", ""); }
  Lines texts() const {
    Lines out;
    for (const Finding& finding : found().findings)
      if (!finding.text.starts_with("everybody")) out.push_back(finding.text);
    return out;
  }

  topology::Topology topology;
  Reports nodes;
};

TEST_CASE("sites: faults among five nodes, each is one finding with the remaining margin", "[diagnosis]") {
  Stretched at({2, 2, 1});
  REQUIRE(at.texts().empty());
  REQUIRE(at.resilience() == "the cluster survives the loss of any one site");
  SECTION("a node fails") {
    at.kill("eu-1");
    CHECK(at.texts() == Lines{"eu-1 does not answer"});
    CHECK(at.resilience() ==
          "the cluster would stop if it lost site us, but survives the loss of any one node");
  }
  SECTION("a site fails") {
    at.kill("us");
    CHECK(at.texts() == Lines{"site us is down or cut off; the rest of the cluster has a quorum"});
    CHECK(at.resilience() == "the cluster would stop if it lost site eu or ap");
  }
  SECTION("a link fails in one direction") {
    at.deafen("eu", "us");
    CHECK(at.texts() == Lines{"the link between eu and us has failed"});
    CHECK(at.resilience() == "the cluster would stop if it lost site ap");
  }
  SECTION("the home is cut off, and has not noticed that") {
    at.nodes[0]["epochs_held"] = 16;
    for (const char* other : {"us", "ap"}) at.deafen(other, "eu");
    CHECK(at.texts() ==
          Lines{"site eu is cut off, so its clients get errors; the rest of the cluster has a quorum"});
    CHECK(at.found().fails);
    CHECK(at.found().stretched["sites"][0].value("coordinates", -1) == 0);
  }
  SECTION("two sites fail") {
    for (const char* site : {"us", "ap"}) at.kill(site);
    CHECK(at.texts() == Lines{"site eu hears no other site, so its clients get errors"});
    CHECK(at.found().fails);
  }
  SECTION("a site and a further node fail") {
    for (const char* names : {"us", "eu-1"}) at.kill(names);
    CHECK(at.resilience() == "the nodes that are heard have no quorum");
    for (const Finding& finding : at.found().findings)
      CHECK_THAT(finding.text + finding.advice, !Catch::Contains("region") && !Catch::Contains("lower w"));
  }
  SECTION("the nodes have a newer home than the file") {
    at.nodes[0].update({{"home_site", "us"}, {"file_number", 1}, {"epochs_held", 2}});
    at.nodes[1].update({{"home_site", "eu"}, {"file_number", 0}});
    CHECK(
        at.texts() ==
        Lines{
            "site eu coordinates 2 partitions instead of the home, so writes at us take another round trip"});
  }
}

TEST_CASE("sites: a fixed home, only the forwarding site can be cut off", "[diagnosis]") {
  Stretched at({3, 1});
  at.nodes[0]["nodes_out"]["us-1"] = "by_hand";
  CHECK(at.texts().empty());
  CHECK(at.resilience() ==
        "the cluster would stop if it lost site eu, but survives the loss of any one node");
  at.deafen("eu", "us");
  CHECK(at.texts() ==
        Lines{"site us is cut off, so its clients get errors; the rest of the cluster has a quorum"});
}

}  // namespace
}  // namespace atolldb::diagnosis
