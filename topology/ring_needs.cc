#include "topology/ring_needs.h"

#include <algorithm>
#include <iterator>
#include <set>
#include <tuple>

#include "topology/places.h"
#include "topology/region_placement.h"
#include "topology/ring.h"

namespace atolldb::topology {

std::map<NodeNumber, uint32_t> find_newcomers(const Topology& from, const Topology& to, RegionId region) {
  const Ring before(from, region);
  const Ring after(to, region);
  std::map<NodeNumber, uint32_t> newcomers;
  for (uint32_t p = 0; p < to.placement.partitions; ++p) {
    const PartitionId partition{static_cast<uint16_t>(p)};
    for (const NodeNumber node : after.replicas(partition))
      if (std::ranges::count(before.replicas(partition), node) == 0) ++newcomers[node];
  }
  return newcomers;
}

std::map<NodeNumber, uint64_t> estimate_extra_bytes(const Topology& from, const Topology& to, RegionId region,
                                                    const std::map<NodeNumber, uint64_t>& data_bytes,
                                                    uint64_t usual_bytes) {
  if (!from.placement.by_slots) return {};
  const Ring before(from, region), after(to, region);
  std::map<NodeNumber, uint64_t> surplus = data_bytes, extra;
  for (uint32_t p = 0; p < from.placement.partitions; ++p)
    for (const NodeNumber node : before.replicas(PartitionId{static_cast<uint16_t>(p)}))
      if (const auto at = surplus.find(node); at != surplus.end())
        at->second -= std::min(at->second, usual_bytes);
  const auto surplus_of = [&](NodeNumber node) {
    return std::pair(surplus.contains(node) ? surplus.at(node) : UINT64_MAX, node);
  };
  // All partitions that a newcomer gets from the same replica share that replica's surplus.
  std::set<std::pair<NodeNumber, NodeNumber>> added;
  for (uint32_t p = 0; p < from.placement.partitions; ++p) {
    const PartitionId partition{static_cast<uint16_t>(p)};
    const NodeNumber smallest = *std::ranges::min_element(before.replicas(partition), {}, surplus_of);
    if (!surplus.contains(smallest)) continue;
    for (const NodeNumber node : after.replicas(partition))
      if (std::ranges::count(before.replicas(partition), node) == 0 && added.emplace(node, smallest).second)
        extra[node] += surplus.at(smallest);
  }
  return extra;
}

MissingVoters find_missing_voters(const Topology& from, const Topology& to, RegionId region,
                                  const std::function<bool(NodeNumber)>& is_silent) {
  const Region& was = from.region(region);
  const Region& will_be = to.region(region);
  const Ring before(from, region);
  const Ring after(to, region);
  const bool other_quorums = std::tie(was.n, was.r, was.w) != std::tie(will_be.n, will_be.r, will_be.w);
  for (uint32_t p = 0; p < to.placement.partitions; ++p) {
    const PartitionId partition{static_cast<uint16_t>(p)};
    const auto replicas = before.replicas(partition);
    if (!other_quorums && std::ranges::equal(replicas, after.replicas(partition))) continue;
    MissingVoters missing;
    std::ranges::copy_if(replicas, std::back_inserter(missing.nodes), is_silent);
    const size_t n = replicas.size();
    const size_t w = std::min<size_t>(was.w, n);
    const size_t silent = missing.nodes.size();
    missing.hold_writes = silent >= w;
    if (n - silent < w || silent >= std::min({size_t{was.r}, w, n - w + 1})) return missing;
  }
  return {};
}

std::vector<RegionId> regions_that_move(const Topology& from, const Topology& to) {
  std::vector<RegionId> regions = present_regions(to);
  std::erase_if(regions, [&](RegionId id) {
    return !has_region(from, id) ||
           placement_of(from, id, Ring(from, id)) == placement_of(to, id, Ring(to, id));
  });
  return regions;
}

std::vector<NodeNumber> removed_nodes(const Topology& from, const Topology& to) {
  std::vector<NodeNumber> nodes;
  for (const Node& node : from.nodes)
    if (has_region(to, node.region) && to.find(node.number) == nullptr) nodes.push_back(node.number);
  return nodes;
}

}  // namespace atolldb::topology
