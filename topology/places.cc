#include "topology/places.h"

#include <algorithm>
#include <string>
#include <utility>

namespace atolldb::topology {
namespace {

RegionId id_at(size_t index) { return RegionId{static_cast<uint16_t>(index)}; }

// Returns `file` with `places` as its regions. `ids` gives the place of each region of `file`.
Topology renumbered(const Topology& file, std::vector<Region> places, const std::vector<RegionId>& ids) {
  Topology out = file;
  out.regions = std::move(places);
  for (const RegionId before : present_regions(file)) {
    const RegionId id = ids[raw(before)];
    out.regions[raw(id)] = file.region(before);
    out.regions[raw(id)].id = id;
  }
  for (Node& node : out.nodes) node.region = ids[raw(node.region)];
  for (Link& link : out.links) {
    link.a = ids[raw(link.a)];
    link.b = ids[raw(link.b)];
  }
  return out;
}

std::string why_out_of_order(const Topology& cluster, const Region& first, const Region& second) {
  if (cluster.find_region(first.name) == nullptr &&
      std::ranges::count(cluster.regions, first.name, &Region::name) > 0)
    return "region " + first.name +
           " has left the cluster. If this file is outdated, start from `atoll topology show`. A new region "
           "of this name goes to the end of the file, and needs new node numbers";
  return "region " + first.name + " stands in the place of " + second.name +
         ": regions keep their names and their order, and new ones go to the end";
}

}  // namespace

std::vector<RegionId> present_regions(const Topology& topology) {
  std::vector<RegionId> out;
  for (const Region& region : topology.regions)
    if (!is_gone(region)) out.push_back(region.id);
  return out;
}

Result<Topology> in_places_of(const Topology& cluster, const Topology& file) {
  std::vector<Region> places = cluster.regions;
  for (Region& place : places) place.nodes.clear();
  std::vector<RegionId> ids(file.regions.size(), kNoRegion);
  const Region* previous = nullptr;
  for (const Region& region : file.regions) {
    if (is_gone(region)) continue;
    const Region* known = cluster.find_region(region.name);
    const RegionId id = known != nullptr ? known->id : id_at(places.size());
    if (previous != nullptr && id < ids[raw(previous->id)])
      return {Errc::refused, why_out_of_order(cluster, *previous, region)};
    if (known == nullptr) places.emplace_back();
    ids[raw(region.id)] = id;
    previous = &region;
  }
  if (places.size() > kPlacesMax)
    return {Errc::refused, "a cluster can have at most " + std::to_string(kPlacesMax) +
                               " regions in its life, including those that were removed"};
  return renumbered(file, std::move(places), ids);
}

void vacate(Topology& topology, RegionId id) {
  if (!has_region(topology, id)) return;
  topology.regions[raw(id)].nodes.clear();
  std::erase_if(topology.nodes, [id](const Node& node) { return node.region == id; });
  std::erase_if(topology.links, [id](const Link& link) { return link.a == id || link.b == id; });
}

Topology without_empty_places(const Topology& topology) {
  std::vector<RegionId> ids;
  ids.reserve(topology.regions.size());
  for (const Region& region : topology.regions) ids.push_back(position_in_file(topology, region.id));
  return renumbered(topology, std::vector<Region>(present_regions(topology).size()), ids);
}

RegionId position_in_file(const Topology& topology, RegionId id) {
  const auto precedes = [id](const Region& region) { return region.id < id && !is_gone(region); };
  return id_at(static_cast<size_t>(std::ranges::count_if(topology.regions, precedes)));
}

}  // namespace atolldb::topology
