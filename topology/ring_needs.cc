#include "topology/ring_needs.h"

#include <algorithm>
#include <iterator>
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

}  // namespace atolldb::topology
