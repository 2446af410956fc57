#pragma once
// Describes which nodes hold a region's data, and the region's quorums. Restarting with an edited topology
// file must not change the placement, because a restart moves no partitions. Nodes store the placement beside
// their data, and send it to each other.

#include <string>
#include <vector>

#include "topology/ring.h"
#include "topology/topology.h"

namespace atolldb::topology {

struct RegionPlacement {
  std::string name;
  uint32_t n = 0, r = 0, w = 0;
  std::vector<NodeNumber> nodes;  // sorted, and used in messages; equality compares `replicas` instead
  uint64_t replicas = 0;          // hash of the preference lists of all partitions

  friend bool operator==(const RegionPlacement& a, const RegionPlacement& b) {
    return a.name == b.name && a.n == b.n && a.r == b.r && a.w == b.w && a.replicas == b.replicas;
  }
  // Lists the fields for encoding and decoding (crdt/encoding/fields.h).
  void fields(auto& io) { io(name, n, r, w, nodes, replicas); }
};

// Describes the quorums of a Region or a RegionPlacement.
std::string quorums_of(const auto& region) {
  return "n = " + std::to_string(region.n) + ", r = " + std::to_string(region.r) +
         ", w = " + std::to_string(region.w);
}
using RegionPlacements = std::vector<RegionPlacement>;  // in the order of the regions

RegionPlacement placement_of(const Topology& topology, RegionId region, const Ring& ring);
RegionPlacements placements_of(const Topology& topology);

// Describes the difference as "found ..., expected ...", or returns "" if there is none. Trailing regions
// that only one list has are ignored, because they do not affect the placement in other regions.
std::string difference(const RegionPlacements& found, const RegionPlacements& expected);

// Returns `earlier` without its last regions, as far as none of their nodes is in `later`. Those regions were
// removed by restarts, and other regions may have taken their places since.
RegionPlacements without_removed(RegionPlacements earlier, const RegionPlacements& later);

}  // namespace atolldb::topology
