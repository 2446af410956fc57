#include "client/learned_topology.h"

#include <algorithm>

namespace atolldb::client {

using topology::Node;
using topology::Region;
using topology::Topology;

Topology learned_topology(const Topology& known, const topology::Revision& cluster) {
  Topology out = known;
  for (Region& region : out.regions)
    if (std::ranges::all_of(region.nodes, [&](NodeNumber node) { return cluster.has_left(node); }))
      region.nodes.clear();
  for (const RegionId id : present_regions(cluster.file)) {
    if (cluster.step_of(id) == topology::RegionStep::arriving) continue;
    Region region = cluster.file.region(id);
    const auto place = std::ranges::find(out.regions, region.name, &Region::name);
    region.id = RegionId{static_cast<uint16_t>(place - out.regions.begin())};
    for (const NodeNumber number : region.nodes) {
      Node node = *cluster.file.find(number);
      node.region = region.id;
      const auto at = std::ranges::lower_bound(out.nodes, number, {}, &Node::number);
      if (at != out.nodes.end() && at->number == number)
        *at = std::move(node);
      else
        out.nodes.insert(at, std::move(node));
    }
    if (place == out.regions.end())
      out.regions.push_back(std::move(region));
    else
      *place = std::move(region);
  }
  return out;
}

}  // namespace atolldb::client
