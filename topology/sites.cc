#include "topology/sites.h"

#include <algorithm>
#include <utility>

#include "topology/ring.h"
#include "topology/wording.h"

namespace atolldb::topology {

std::vector<std::string> sites_of(const Topology& topology) {
  std::vector<std::string> sites;
  for (const Node& node : topology.nodes)
    if (!node.zone.empty() && std::ranges::count(sites, node.zone) == 0) sites.push_back(node.zone);
  return sites;
}

std::vector<std::string> sites_in_ring(const Topology& topology) {
  std::vector<std::string> sites = sites_of(topology);
  std::erase_if(sites, [&](const std::string& site) {
    return std::ranges::none_of(topology.regions.front().nodes,
                                [&](NodeNumber node) { return topology.find(node)->zone == site; });
  });
  return sites;
}

std::optional<SiteMistake> find_site_mistake(const Topology& topology) {
  const auto region = std::ranges::find_if(topology.regions, &Region::stretched);
  if (region == topology.regions.end()) return std::nullopt;
  if (topology.regions.size() > 1)
    return SiteMistake{"region", "the second region \"" + topology.regions[1].name + "\"",
                       std::string("each site as the zone of its nodes: ") + kWhyOneRegion};
  const std::string where = " in a stretched cluster";
  if (topology.durability != Durability::strict)
    return SiteMistake{"durability", "durability = \"periodic\"" + where,
                       "\"strict\", because a power failure would lose acknowledged writes"};
  const uint32_t majority = region->n / 2 + 1;
  for (const auto& [key, quorum] : {std::pair("r", region->r), std::pair("w", region->w)})
    if (quorum < majority)
      return SiteMistake{
          key, key + (" = " + std::to_string(quorum)) + " with n = " + std::to_string(region->n) + where,
          "at least " + std::to_string(majority) + ", so that any two quorums overlap"};
  for (const Node& node : topology.nodes)
    if (node.zone.empty())
      return SiteMistake{"zone", "node \"" + node.name + "\" without a zone" + where,
                         "the node's site as its zone, so that replicas are spread over the sites",
                         node.number};
  const auto sites = sites_of(topology);
  if (!region->home_zone.empty() && std::ranges::count(sites, region->home_zone) == 0)
    return SiteMistake{"home_zone", "home_zone = \"" + region->home_zone + "\" and no node in that zone",
                       "one of " + joined(sites) + "; `atoll topology home SITE` moves the home"};
  return std::nullopt;
}

std::vector<VitalSite> find_vital_sites(const Topology& topology) {
  if (!topology.is_stretched()) return {};
  const Region& region = topology.regions.front();
  const Ring ring(topology, region.id);
  std::vector<VitalSite> vital;
  for (const std::string& site : sites_of(topology)) {
    const auto is_there = [&](NodeNumber node) { return topology.find(node)->zone == site; };
    uint32_t most = 0;
    for (uint32_t p = 0; p < topology.placement.partitions; ++p) {
      const auto replicas = ring.replicas(PartitionId{static_cast<uint16_t>(p)});
      most = std::max(most, static_cast<uint32_t>(std::ranges::count_if(replicas, is_there)));
    }
    if (region.n - most < std::max(region.r, region.w)) vital.push_back({site, most >= region.w});
  }
  return vital;
}

std::vector<std::string> locations_of(const Topology& topology) {
  if (topology.is_stretched()) return sites_of(topology);
  std::vector<std::string> names;
  for (const Region& region : topology.regions)
    if (!region.nodes.empty()) names.push_back(region.name);
  return names;
}

const std::string& location_of(const Topology& topology, const Node& node) {
  return topology.is_stretched() ? node.zone : topology.region(node.region).name;
}

bool has_location(const Topology& topology, const std::string& name) {
  return std::ranges::count(locations_of(topology), name) > 0;
}

}  // namespace atolldb::topology
