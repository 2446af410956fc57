// What the reports of all nodes say together of nodes that are out, and of the stewards.

#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"
#include "tests/topology/small_topology.h"

namespace atolldb::diagnosis {
namespace {

topology::Topology five_nodes() { return topology::testing::one_region("-----", 3); }

nlohmann::ordered_json healing_report(const std::string& node, uint64_t file, const char* rest) {
  auto report = nlohmann::ordered_json::parse(rest);
  report.update({{"node", node}, {"region", "eu"}, {"file_number", file}});
  return report;
}

TEST_CASE("healing: the nodes use different revisions, the latest says who is out", "[diagnosis]") {
  const std::vector<nlohmann::ordered_json> nodes{
      healing_report("eu-1", 1, R"({"nodes_out": {"eu-4": "by_hand"}})"),
      healing_report("eu-2", 2, R"({"nodes_out": {"eu-5": "automatic"}, "healing": {"state": "off"}})"),
      healing_report("eu-5", 9, R"({"unreachable": "no connection"})")};
  CHECK(ring_topology(five_nodes(), nodes).regions[0].nodes.back() == NodeNumber{4});
  CHECK(find_orders(nodes).empty());
  REQUIRE(find_healing(five_nodes(), nodes).size() == 1);
  CHECK_THAT(find_healing(five_nodes(), nodes)[0], Catch::EndsWith("`atoll node in eu-5`"));
}

TEST_CASE("healing: a steward counts or waits, each is said once", "[diagnosis]") {
  const char* waits = R"({"healing": {"state": "waiting", "text": "why"}})";
  const char* counts = R"({"healing": {"state": "idle", "out_after_s": 600, "missing_s": {"eu-5": 42}}})";
  CHECK(find_healing(five_nodes(), {healing_report("eu-1", 0, counts), healing_report("eu-2", 0, waits),
                                    healing_report("eu-3", 0, waits)}) ==
        std::vector<std::string>{"eu: eu-5 has been missing for 42 s; re-replication is due after 600 s",
                                 "eu: re-replication waits: why"});
  CHECK(find_healing(topology::testing::one_region("---", 3), {healing_report("eu-1", 0, counts)}).empty());
}

}  // namespace
}  // namespace atolldb::diagnosis
