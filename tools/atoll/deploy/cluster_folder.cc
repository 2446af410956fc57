#include "tools/atoll/deploy/cluster_folder.h"

#include <algorithm>
#include <filesystem>

#include "tools/atoll/base/new_secret.h"
#include "tools/atoll/connect/dev_layout.h"
#include "tools/atoll/deploy/site_view.h"
#include "tools/atoll/setup/dev_files.h"
#include "tools/atoll/setup/node_files.h"
#include "topology/format.h"
#include "topology/names.h"
#include "topology/places.h"

namespace atolldb::tools {
namespace {

namespace fs = std::filesystem;

constexpr uint16_t kDefaultBasePort = 7000;

uint32_t usual_replicas(size_t nodes) { return static_cast<uint32_t>(std::min<size_t>(3, nodes)); }

// The parser refuses two nodes with one key.
std::string stand_in_key(NodeNumber number) {
  std::string key;
  for (const char digit : std::to_string(raw(number))) key += std::string("0000") + digit;
  return std::string(topology::kPublicKeyBytes - key.size(), '0') + key;
}

// The number of replicas follows the number of nodes, unless the operator has chosen another one.
void adapt_replicas(topology::Region& region, size_t size) {
  if (region.nodes.empty() ||
      (region.n == usual_replicas(region.nodes.size()) && region.n != usual_replicas(size))) {
    region.n = usual_replicas(size);
    region.r = region.w = region.n / 2 + 1;
  }
}

void resize_region(topology::Topology& cluster, topology::Region& region, size_t size,
                   const NodeNaming& naming, uint16_t& highest) {
  adapt_replicas(region, size);
  for (size_t position = size; position < region.nodes.size(); ++position) {
    const std::string name = naming.node(region.name, position).name;
    std::erase_if(cluster.nodes, [&](const topology::Node& node) { return node.name == name; });
  }
  std::erase_if(region.nodes, [&](NodeNumber number) { return cluster.find(number) == nullptr; });
  while (region.nodes.size() < size) {
    topology::Node node = naming.node(region.name, region.nodes.size());
    node.number = NodeNumber{++highest};
    node.region = region.id;
    node.public_key = stand_in_key(node.number);
    region.nodes.push_back(node.number);
    cluster.nodes.push_back(std::move(node));
  }
}

}  // namespace

std::string replace_all(std::string text, const std::string& from, const std::string& to) {
  for (size_t at = text.find(from); at != std::string::npos; at = text.find(from, at + to.size()))
    text.replace(at, from.size(), to);
  return text;
}

Status ClusterShape::check() const {
  DevSpec spec;
  if (!regions.empty()) spec.regions = regions;
  if (nodes != 0) spec.nodes = nodes;
  return tools::check(spec);
}

bool ClusterShape::is_shape_of(const topology::Topology& cluster) const {
  if (cluster.is_stretched()) return is_shape_of(sites_as_regions(cluster));
  const auto fits = [this](const topology::Region& region) {
    return (nodes == 0 || region.nodes.size() == nodes) &&
           (regions.empty() || std::ranges::count(regions, region.name) > 0);
  };
  return (regions.empty() || regions.size() == cluster.regions.size()) &&
         std::ranges::all_of(cluster.regions, fits);
}

topology::Node NodeNaming::node(const std::string& region, size_t position) const {
  const std::string name = prefix + region + "-" + std::to_string(first_index + position);
  return node_at(name, replace_all(replace_all(address, "{node}", name), "{region}", region),
                 kDefaultBasePort);
}

Result<topology::Topology> reshape(topology::Topology cluster, const ClusterShape& shape,
                                   const NodeNaming& naming, NodeNumber highest) {
  DevSpec usual;
  topology::Region first = cluster.regions.empty() ? topology::Region() : cluster.regions.front();
  if (first.stretched) usual.nodes = 1;
  cluster = sites_as_regions(std::move(cluster));
  const size_t size_of_new = cluster.regions.empty() ? usual.nodes : cluster.regions.back().nodes.size();
  for (const std::string& name :
       shape.regions.empty() && cluster.regions.empty() ? usual.regions : shape.regions)
    if (cluster.find_region(name) == nullptr)
      cluster.regions.push_back({name, RegionId{static_cast<uint16_t>(cluster.regions.size())}, 0, 0, 0, {}});
  uint16_t last = raw(highest);
  for (topology::Region& region : cluster.regions) {
    const size_t unchanged = region.nodes.empty() ? size_of_new : region.nodes.size();
    const size_t size = shape.nodes != 0 ? shape.nodes : unchanged;
    if (last + size > UINT16_MAX) return {Errc::refused, "the cluster has used up its node numbers"};
    if (shape.regions.empty() || std::ranges::count(shape.regions, region.name) > 0)
      resize_region(cluster, region, size, naming, last);
    else
      topology::vacate(cluster, region.id);
  }
  for (const topology::Node& node : cluster.nodes)
    if (!topology::is_host(node.resp.host))
      return {Errc::invalid, "found the address \"" + node.resp.host + "\" for " + node.name +
                                 ", expected a host name of at most 253 characters"};
  if (first.stretched) {
    adapt_replicas(first, cluster.nodes.size());
    if (shape.stretched && cluster.find_region(first.home_zone) == nullptr)
      first.home_zone = cluster.region_of(cluster.nodes.front().number);
    cluster = regions_as_sites(std::move(cluster), std::move(first));
  }
  return topology::parse(topology::format(cluster), "the new topology");
}

Result<topology::Topology> plan_cluster(const std::string& name, const ClusterShape& shape,
                                        const NodeNaming& naming) {
  if (!topology::is_name(name))
    return {Errc::invalid,
            "found the cluster name \"" + name + "\", expected letters, digits, '-', '_' and '.'"};
  const auto placement =
      shape.placement.applied_to(shape.stretched ? kPlacementOfStretchedClusters : kPlacementOfNewClusters);
  if (!placement) return placement.error();
  topology::Topology cluster;
  cluster.cluster = name;
  if (shape.stretched) cluster.regions.push_back({"sites", {}, 0, 0, 0, {}, true});
  cluster.placement = *placement;
  cluster.first_format = topology::first_format_of_new(*placement);
  return reshape(std::move(cluster), shape, naming, NodeNumber{0});
}

Result<std::optional<topology::Topology>> ClusterFolder::load() const {
  std::error_code error;
  if (fs::exists(topology(), error)) {
    auto known = topology::load(topology());
    if (!known) return known.error();
    return std::optional(*std::move(known));
  }
  const fs::directory_iterator entries(dir_, error);
  if (error && error != std::errc::no_such_file_or_directory)
    return {Errc::io, "cannot read the folder " + dir_ + ": " + error.message()};
  for (const auto& entry : entries)
    if (const std::string name = entry.path().filename(); name != "lost+found" && !name.starts_with('.'))
      return {Errc::refused, "found " + file(name) +
                                 " but no topology.toml, expected an empty folder or a cluster's folder. "
                                 "Put the cluster's topology.toml back, or choose another folder"};
  return std::optional<topology::Topology>();
}

Status ClusterFolder::create(topology::Topology& planned) const {
  return write_new_cluster(planned, {topology(), token(), settings(), NodesRun::elsewhere},
                           [&]() -> Result<std::string> {
                             if (Status made = make_keys(planned, NodeNumber{0}); !made) return made.error();
                             return topology::format_to_edit(planned);
                           });
}

Status ClusterFolder::make_keys(topology::Topology& planned, NodeNumber highest) const {
  for (topology::Node& node : planned.nodes) {
    if (node.number <= highest) continue;
    auto pair = make_key_pair();
    if (!pair) return pair.error();
    std::error_code ignored;
    fs::rename(key(node.name), key(node.name) + ".before-" + std::to_string(raw(node.number)), ignored);
    if (Status written = write_secret(key(node.name), pair->secret_key + "\n"); !written) return written;
    node.public_key = std::move(pair->public_key);
  }
  return ok();
}

}  // namespace atolldb::tools
