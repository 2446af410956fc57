#include "tools/atoll/deploy/kubernetes_zones.h"

#include <algorithm>

#include "topology/ring.h"

namespace atolldb::tools {
namespace {

// The region's nodes in the order of their pods. KubernetesOptions::check_nodes() has accepted the topology.
std::vector<topology::Node*> nodes_by_ordinal(topology::Topology& cluster, const topology::Region& region,
                                              const NodeNaming& naming) {
  std::vector<topology::Node*> nodes;
  for (size_t ordinal = 0; ordinal < region.nodes.size(); ++ordinal)
    nodes.push_back(
        &*std::ranges::find(cluster.nodes, naming.node(region.name, ordinal).name, &topology::Node::name));
  return nodes;
}

std::string emptiest_zone(const std::vector<topology::Node*>& nodes) {
  std::string emptiest;
  const auto size_of = [&](const std::string& zone) {
    return std::ranges::count(nodes, zone, &topology::Node::zone);
  };
  for (const topology::Node* node : nodes)
    if (!node->zone.empty() && (emptiest.empty() || size_of(node->zone) < size_of(emptiest)))
      emptiest = node->zone;
  return emptiest;
}

// Returns a zone without which some partition lacks its quorum, or an empty text.
std::string indispensable_zone(const topology::Topology& cluster, const topology::Region& region) {
  const topology::Ring ring(cluster, region.id);
  for (uint32_t partition = 0; partition < cluster.placement.partitions; ++partition) {
    std::map<std::string, uint32_t> replicas_in;
    for (const NodeNumber node : ring.replicas(PartitionId{static_cast<uint16_t>(partition)})) {
      const std::string& zone = cluster.find(node)->zone;
      if (region.n - ++replicas_in[zone] < std::max(region.r, region.w)) return zone;
    }
  }
  return {};
}

}  // namespace

Result<ZoneLists> parse_zone_lists(const std::vector<std::string>& values) {
  ZoneLists lists;
  for (const std::string& value : values) {
    const size_t equals = value.find('=');
    const bool has_region = equals != std::string::npos;
    const std::vector<std::string> zones = entries_of(has_region ? value.substr(equals + 1) : value);
    if (equals == 0 || zones.empty() || !std::ranges::all_of(zones, is_label_value))
      return {Errc::invalid, "found \"" + value + "\" for --zones, expected zones such as a,b,c or eu=a,b,c"};
    if (!lists.emplace(has_region ? value.substr(0, equals) : "", zones).second)
      return {Errc::invalid, "found \"" + value +
                                 "\" after another list of the same regions, expected one "
                                 "--zones for each region, such as --zones eu=a,b,c --zones us=d,e,f"};
  }
  return lists;
}

Status assign_zones(topology::Topology& cluster, const ZoneLists& lists, const KubernetesOptions& options,
                    NodeNumber highest) {
  if (cluster.is_stretched())
    return lists.empty()
               ? ok()
               : Status(Errc::invalid, "found --zones for a stretched cluster, whose zones are its sites");
  for (const auto& [name, zones] : lists)
    if (!name.empty() && cluster.find_region(name) == nullptr)
      return {Errc::invalid,
              "found the region \"" + name + "\" in --zones, expected a region of the cluster"};
  for (const topology::Region& region : cluster.regions) {
    const auto list = lists.contains(region.name) ? lists.find(region.name) : lists.find("");
    const auto nodes = nodes_by_ordinal(cluster, region, options.naming(cluster.cluster));
    for (size_t ordinal = 0; ordinal < nodes.size(); ++ordinal) {
      if (list != lists.end())
        nodes[ordinal]->zone = list->second[ordinal % list->second.size()];
      else if (nodes[ordinal]->number > highest)
        nodes[ordinal]->zone = emptiest_zone(nodes);
    }
  }
  return ok();
}

Status check_zones(const topology::Topology& cluster, const KubernetesOptions& options) {
  if (options.zone_label == kOptionOff) return ok();
  for (const topology::Region& region : cluster.regions) {
    const auto has_zone = [&](NodeNumber node) { return !cluster.find(node)->zone.empty(); };
    if (std::ranges::none_of(region.nodes, has_zone)) continue;
    for (const NodeNumber number : region.nodes)
      if (const topology::Node& node = *cluster.find(number); !is_label_value(node.zone))
        return {Errc::invalid, "found the zone \"" + node.zone + "\" for " + node.name +
                                   ", expected a value of the label " + options.zone_label +
                                   " for every node of region " + region.name};
  }
  return ok();
}

std::string weakness_of(const topology::Topology& cluster, const topology::Region& region,
                        const KubernetesOptions& options) {
  const std::string subject = "Region " + region.name;
  if (std::max(region.r, region.w) == region.n)
    return subject + " needs every replica of a key (n = " + std::to_string(region.n) +
           "), so every update, drain or failure of a pod stops requests. Use at least 3 nodes, and quorums "
           "below n.";
  if (cluster.find(region.nodes.front())->zone.empty() || options.zone_label == kOptionOff)
    return subject +
           " may stop when one zone fails, because its pods are not tied to zones. Name three zones with "
           "--zones.";
  const std::string zone = indispensable_zone(cluster, region);
  if (zone.empty()) return {};
  return subject + " loses its quorum if zone " + zone +
         " fails. Spread its nodes over three zones with --zones.";
}

}  // namespace atolldb::tools
