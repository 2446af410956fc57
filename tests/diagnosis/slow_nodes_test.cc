#include <catch2/catch.hpp>

#include "region/services/diagnosis/checks.h"

namespace atolldb::diagnosis {

TEST_CASE("slow nodes: a node is slow or on probation, it is named instead of its links", "[diagnosis]") {
  const Reports nodes = Json::parse(R"([
    {"node": "eu-1", "slow": false, "slow_links": {"eu-3": 610}},
    {"node": "eu-2", "slow": true, "slow_links": {}, "slow_for_ms": 20000},
    {"node": "eu-3", "slow": true, "slow_links": {"eu-1": 600}},
    {"node": "eu-4", "unreachable": "no connection"}])");
  CHECK(find_slow_nodes(nodes) ==
        Lines{"eu-2 has had slow links, and takes its partitions back if they stay fast for 20 s",
              "eu-3 has slow links, and leaves its partitions to other nodes: a round trip takes 600 ms to "
              "eu-1"});
}

TEST_CASE("slow nodes: no node is to blame, each slow link is named once", "[diagnosis]") {
  const Reports nodes = Json::parse(R"([
    {"node": "eu-1", "slow": false, "slow_links": {"eu-2": 250}},
    {"node": "eu-2", "slow": false, "slow_links": {"eu-1": 251}}])");
  CHECK(find_slow_nodes(nodes) == Lines{"round trips are slow between eu-1 and eu-2 (250 ms)"});
}

}  // namespace atolldb::diagnosis
