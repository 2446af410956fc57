#include "tools/atoll/deploy/site_view.h"

#include <algorithm>
#include <utility>

#include "topology/sites.h"

namespace atolldb::tools {

topology::Topology sites_as_regions(topology::Topology cluster) {
  if (!cluster.is_stretched()) return cluster;
  cluster.regions.clear();
  for (const std::string& site : topology::sites_of(cluster))
    cluster.regions.push_back({site, RegionId{static_cast<uint16_t>(cluster.regions.size())}, 1, 1, 1, {}});
  for (topology::Node& node : cluster.nodes) {
    topology::Region& site = *std::ranges::find(cluster.regions, node.zone, &topology::Region::name);
    site.nodes.push_back(node.number);
    node.region = site.id;
    node.zone.clear();
  }
  return cluster;
}

topology::Topology regions_as_sites(topology::Topology view, topology::Region region) {
  region.nodes.clear();
  for (topology::Node& node : view.nodes) {
    node.zone = view.region(node.region).name;
    node.region = region.id;
    region.nodes.push_back(node.number);
  }
  view.regions = {std::move(region)};
  return view;
}

}  // namespace atolldb::tools
