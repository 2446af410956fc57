// A client that names no region asks the nearest one, and the same one each time.
#include "client/ranking.h"

#include <catch2/catch.hpp>

using namespace atolldb;
using client::by_round_trips;
using client::RoundTrips;

namespace {

// A node a region, on these hosts.
topology::Topology regions_on(const std::vector<std::string>& hosts) {
  topology::Topology topology;
  for (size_t i = 0; i < hosts.size(); ++i) {
    topology::Region region;
    region.id = RegionId(i);
    region.nodes = {NodeNumber(i + 1)};
    topology.regions.push_back(region);
    topology::Node node;
    node.number = NodeNumber(i + 1);
    node.region = region.id;
    node.client.host = hosts[i];
    topology.nodes.push_back(node);
  }
  return topology;
}

std::vector<RegionId> ids(const std::vector<int>& numbers) {
  std::vector<RegionId> out;
  out.reserve(numbers.size());
  for (const int number : numbers) out.push_back(RegionId(number));
  return out;
}

}  // namespace

TEST_CASE("ranking: far apart, the nearest comes first") {
  const auto topology = regions_on({"10.0.0.1", "10.1.0.1", "10.2.0.1"});
  CHECK(by_round_trips(topology, RoundTrips{Duration::millis(80), Duration::millis(1),
                                            Duration::millis(30)}) == ids({1, 2, 0}));
}

TEST_CASE("ranking: round trips that differ by noise, the topology's order") {
  const auto topology = regions_on({"10.0.0.1", "10.1.0.1", "10.2.0.1"});
  CHECK(by_round_trips(topology, RoundTrips{Duration::micros(900), Duration::micros(300),
                                            Duration::micros(100)}) == ids({0, 1, 2}));
  CHECK(by_round_trips(topology, RoundTrips{Duration::millis(45), Duration::millis(40),
                                            Duration::millis(2)}) == ids({2, 0, 1}));
}

TEST_CASE("ranking: regions on one host, the topology's order whatever a busy machine measures") {
  const auto topology = regions_on({"127.0.0.1", "127.0.0.1", "127.0.0.1"});
  CHECK(by_round_trips(topology, RoundTrips{Duration::millis(70), Duration::millis(1),
                                            Duration::millis(20)}) == ids({0, 1, 2}));
}

TEST_CASE("ranking: regions that do not answer, last in the topology's order") {
  const auto topology = regions_on({"127.0.0.1", "127.0.0.1", "127.0.0.1"});
  CHECK(by_round_trips(topology, RoundTrips{{}, Duration::millis(50), Duration::millis(1)}) ==
        ids({1, 2, 0}));
  CHECK(by_round_trips(topology, RoundTrips{{}, {}, Duration::millis(1)}) == ids({2, 0, 1}));
  CHECK(by_round_trips(topology, RoundTrips{{}, {}, {}}) == ids({0, 1, 2}));
}
