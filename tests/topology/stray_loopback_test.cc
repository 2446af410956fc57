
#include <catch2/catch.hpp>
#include <map>

#include "tests/topology/small_topology.h"
#include "topology/resolver.h"

namespace atolldb::topology {
namespace {

// What the first of three nodes at eu-1, eu-2 and eu-3 finds, with these lines in its machine's hosts file.
std::string found(const std::map<std::string, std::string>& hosts) {
  Topology topology = testing::one_region("---", 3);
  for (Node& node : topology.nodes) node.peer.host = "eu-" + std::to_string(raw(node.number));
  return find_stray_loopback(topology, topology.nodes.front(),
                             [&](const Address& named) -> Result<sockaddr_storage> {
                               const auto line = hosts.find(named.host);
                               if (line == hosts.end()) return Error{Errc::io, "not known"};
                               return find_address({line->second, named.port});
                             });
}

}  // namespace

TEST_CASE("stray loopback: own name at 127.0.1.1 and others elsewhere, found", "[topology]") {
  CHECK(found({{"eu-1", "127.0.1.1"}, {"eu-2", "10.1.0.2"}, {"eu-3", "10.1.0.3"}}) == "127.0.1.1");
  CHECK(found({{"eu-1", "::1"}, {"eu-2", "fd00::2"}, {"eu-3", "fd00::3"}}) == "[::1]");
  CHECK(found({{"eu-1", "127.0.1.1"}}) == "127.0.1.1");
}

TEST_CASE("stray loopback: all nodes on one machine, or all elsewhere, nothing", "[topology]") {
  CHECK(found({{"eu-1", "127.0.1.1"}, {"eu-2", "127.0.0.1"}, {"eu-3", "127.0.0.1"}}).empty());
  CHECK(found({{"eu-1", "10.1.0.1"}, {"eu-2", "10.1.0.2"}, {"eu-3", "127.0.0.1"}}).empty());
  CHECK(found({}).empty());
}

}  // namespace atolldb::topology
