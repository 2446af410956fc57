#pragma once
// Where a region's data lies, and how many replicas answer for it: what a changed topology file must leave as
// it is, for nothing moves a partition that is somewhere else by then. Nodes keep it beside their data and
// tell each other.

#include <string>
#include <vector>

#include "topology/ring.h"
#include "topology/topology.h"

namespace atolldb::topology {

struct RegionPlacement {
  std::string name;
  uint32_t n = 0, r = 0, w = 0;
  std::vector<NodeNumber> nodes;  // ascending; for people: `replicas` says what counts of them
  uint64_t replicas = 0;          // hash of the preference lists of all partitions

  friend bool operator==(const RegionPlacement& a, const RegionPlacement& b) {
    return a.name == b.name && a.n == b.n && a.r == b.r && a.w == b.w && a.replicas == b.replicas;
  }
};
// As bytes (crdt/encoding/fields.h).
template <typename Io>
void fields(Io& io, RegionPlacement& p) {
  io(p.name, p.n, p.r, p.w, p.nodes, p.replicas);
}

// Describes the quorums of a Region or a RegionPlacement.
std::string quorums_of(const auto& region) {
  return "n = " + std::to_string(region.n) + ", r = " + std::to_string(region.r) +
         ", w = " + std::to_string(region.w);
}
using RegionPlacements = std::vector<RegionPlacement>;  // in the order of the regions

RegionPlacement placement_of(const Topology& topology, RegionId region, const Ring& ring);
RegionPlacements placements_of(const Topology& topology);

// What of `found` lies elsewhere than `expected` says, in words: "found ..., expected ...". Empty: nothing.
// Regions at the end that only one of the two has make no difference: data of the others lies where it lay.
std::string difference(const RegionPlacements& found, const RegionPlacements& expected);

// Returns `earlier` without its last regions, as far as none of their nodes is in `later`. Those regions were
// removed by restarts, and other regions may have taken their places since.
RegionPlacements without_removed(RegionPlacements earlier, const RegionPlacements& later);

}  // namespace atolldb::topology
