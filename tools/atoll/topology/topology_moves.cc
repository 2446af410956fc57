#include "tools/atoll/topology/topology_moves.h"

#include <algorithm>
#include <set>

#include "topology/known_nodes.h"
#include "topology/places.h"
#include "topology/ring.h"

namespace atolldb::tools {
namespace {

constexpr uint32_t kMovesPerSecond = 4;  // partitions per coordinating node, measured on an idle machine

// Says whether keys cannot be "read" or "written" while one node is down. Returns "" if both still work.
std::string stopped_by_one(const topology::Region& region) {
  const uint32_t needed = std::max({region.r, region.w, region.n - region.w + 1});
  if (region.n > needed) return {};
  if (region.n == 1) return "read or written";
  return region.w == region.n ? "written" : "read";
}

}  // namespace

uint32_t NodeMoves::comes() const {
  uint32_t sum = 0;
  for (const auto& [node, count] : comes_from) sum += count;
  return sum;
}

std::map<NodeNumber, NodeMoves> moves_between(const topology::Topology& from, const topology::Topology& to) {
  std::map<NodeNumber, NodeMoves> out;
  for (const topology::Region& region : to.regions) {
    if (is_gone(region)) continue;
    const topology::Ring old_ring(from, region.id), new_ring(to, region.id);
    for (uint32_t p = 0; p < to.placement.partitions; ++p) {
      const PartitionId partition{static_cast<uint16_t>(p)};
      const auto before = old_ring.replicas(partition), after = new_ring.replicas(partition);
      const auto is_new = [&](NodeNumber node) { return std::ranges::count(before, node) == 0; };
      if (std::ranges::any_of(after, is_new)) ++out[before.front()].leads;
      for (const NodeNumber node : before) ++out[node].before;
      for (const NodeNumber node : after) {
        NodeMoves& moves = out[node];
        ++moves.after;
        if (is_new(node)) ++moves.comes_from[before.front()];
      }
    }
  }
  return out;
}

uint32_t seconds_of_steps(const topology::Topology& from, const topology::Topology& to) {
  uint32_t most = 0;
  for (const auto& [node, moves] : moves_between(from, to)) most = std::max(most, moves.leads);
  return std::max(1U, (most + kMovesPerSecond - 1) / kMovesPerSecond);
}

std::vector<std::string> risks_of(const topology::Topology& topology) {
  std::vector<std::string> out;
  for (const topology::Region& region : topology.regions) {
    if (const std::string stopped = stopped_by_one(region); !stopped.empty())
      out.push_back("region " + region.name + ": while one node is away, keys that it holds cannot be " +
                    stopped);
    std::set<std::string> zones;
    for (const NodeNumber node : region.nodes) zones.insert(topology.find(node)->zone);
    if (!zones.contains("") && zones.size() > 1 && zones.size() < region.n)
      out.push_back("region " + region.name + ": " + std::to_string(zones.size()) + " zones for " +
                    std::to_string(region.n) + " replicas, so that some share a zone and fall with it");
  }
  return out;
}

std::vector<std::string> risks_of_moved_nodes(const topology::Topology& from, const topology::Topology& to) {
  std::vector<std::string> out;
  for (const topology::Region& region : to.regions)
    for (const topology::Node* node : topology::nodes_moved(from, to, region.id))
      if (const std::string stopped = stopped_by_one(region); !stopped.empty())
        out.push_back("region " + region.name + ": if the new address, ports or public key of " + node->name +
                      " are wrong, keys that it holds cannot be " + stopped);
  return out;
}

}  // namespace atolldb::tools
