#pragma once
// Session tokens name a region by its RegionId, so a cluster never gives one region's id to another region.
// An operator's file lists only the present regions. The cluster's copy also has a *place* for each region
// that has gone: a Region without nodes (docs/internals/replication.md, rule 27).

#include <vector>

#include "crdt/base/result.h"
#include "topology/topology.h"

namespace atolldb::topology {

inline constexpr size_t kPlacesMax = 256;  // a session token has room for this many regions
inline constexpr RegionId kNoRegion{0xffff};

inline bool is_gone(const Region& region) { return region.nodes.empty(); }
// Whether the topology has nodes in this place.
inline bool has_region(const Topology& topology, RegionId id) {
  return raw(id) < topology.regions.size() && !is_gone(topology.regions[raw(id)]);
}
std::vector<RegionId> present_regions(const Topology& topology);

// Returns `file` with the region ids of `cluster`. Regions that `file` lacks become empty places, and its new
// regions follow all places. Errc::refused: `file` has the regions in another order.
Result<Topology> in_places_of(const Topology& cluster, const Topology& file);
// Removes the region's nodes and links, and keeps its place.
void vacate(Topology& topology, RegionId id);
// Returns the topology as an operator's file describes it.
Topology without_empty_places(const Topology& topology);
// Returns the id that a present region has in without_empty_places().
RegionId position_in_file(const Topology& topology, RegionId id);

}  // namespace atolldb::topology
