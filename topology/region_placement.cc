#include "topology/region_placement.h"

#include <algorithm>

#include "topology/places.h"
#include "topology/wording.h"

namespace atolldb::topology {
namespace {

constexpr size_t kNodesNamed = 10;

std::string names_of(const RegionPlacements& regions) {
  return joined(regions,
                [](const RegionPlacement& one) { return one.name.empty() ? "(removed)" : one.name; });
}

std::string nodes_of(const RegionPlacement& region) {
  std::string out = counted(region.nodes.size(), "node");
  for (size_t i = 0; i < std::min(region.nodes.size(), kNodesNamed); ++i)
    out += (i == 0 ? " (number " : ", ") + std::to_string(raw(region.nodes[i]));
  return out + (region.nodes.size() > kNodesNamed ? ", ...)" : ")");
}

std::string difference(const RegionPlacement& found, const RegionPlacement& expected) {
  const std::string where = " in region " + found.name;
  if (quorums_of(found) != quorums_of(expected))
    return "found " + quorums_of(found) + where + ", expected " + quorums_of(expected);
  if (found.nodes != expected.nodes)
    return "found " + nodes_of(found) + where + ", expected " + nodes_of(expected);
  return "found other zones" + where + ", expected those that its partitions were spread over";
}

}  // namespace

RegionPlacement placement_of(const Topology& topology, RegionId id, const Ring& ring) {
  const Region& region = topology.region(id);
  if (is_gone(region)) return {};
  RegionPlacement out{region.name, region.n, region.r, region.w, region.nodes, 0};
  std::ranges::sort(out.nodes);
  std::string lists;
  lists.reserve(size_t{topology.placement.partitions} * region.n * 2);
  for (uint32_t p = 0; p < topology.placement.partitions; ++p)
    for (const NodeNumber node : ring.replicas(PartitionId{static_cast<uint16_t>(p)}))
      lists += {static_cast<char>(raw(node)), static_cast<char>(raw(node) >> 8)};
  out.replicas = siphash24(topology.placement.seed, lists);
  return out;
}

RegionPlacements placements_of(const Topology& topology) {
  RegionPlacements out;
  for (const Region& region : topology.regions)
    out.push_back(placement_of(topology, region.id, Ring(topology, region.id)));
  return out;
}

std::string difference(const RegionPlacements& found, const RegionPlacements& expected) {
  for (size_t i = 0; i < std::min(found.size(), expected.size()); ++i) {
    if (found[i] == expected[i]) continue;
    if (found[i].name != expected[i].name)
      return "found the regions in the order " + names_of(found) + ", expected " + names_of(expected);
    return difference(found[i], expected[i]);
  }
  return {};
}

RegionPlacements without_removed(RegionPlacements earlier, const RegionPlacements& later) {
  const auto remains = [&](NodeNumber node) {
    return std::ranges::any_of(later,
                               [node](const auto& one) { return std::ranges::count(one.nodes, node) > 0; });
  };
  while (earlier.size() > 1 && std::ranges::none_of(earlier.back().nodes, remains)) earlier.pop_back();
  return earlier;
}

}  // namespace atolldb::topology
