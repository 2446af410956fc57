// Regions that come to a dev cluster and leave it. Both commands may be interrupted and repeated.

#include <algorithm>

#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/setup/dev_cluster.h"
#include "tools/atoll/topology/topology_apply.h"
#include "topology/places.h"

namespace atolldb::tools {
namespace {

using topology::Node;
using topology::Topology;

constexpr const char* kKeepsItsSites =
    "a stretched development cluster keeps its sites; `atoll dev kill SITE` stops a site, and `atoll dev "
    "down --wipe` makes room for a cluster with other sites";

// Returns the cluster's options with `name` at the first position whose ports no region uses.
DevSpec with_free_ports_for(const std::string& name, DevSpec spec, const Topology& present) {
  spec.regions.clear();
  const auto is_taken = [&] {
    const uint16_t port = make_node(spec, spec.regions.size() - 1, 1).resp.port;
    return std::ranges::any_of(present.nodes, [port](const Node& node) { return node.resp.port == port; });
  };
  for (spec.regions.push_back(name); is_taken(); spec.regions.push_back(name))
    spec.regions.back() = name + std::to_string(spec.regions.size());
  return spec;
}

}  // namespace

Result<Topology> DevCluster::with_region(const std::string& name) const {
  if (auto begun = topology::load(paths_.next_topology()); begun && begun->find_region(name) != nullptr)
    return begun;
  const auto now = ask_revision();
  if (!now) return now.error();
  const DevSpec spec = with_free_ports_for(name, spec_, topology_);
  if (Status valid = check(spec); !valid) return valid.error();
  uint16_t number = raw(now->highest_number());
  const Topology model = make_topology(spec);
  Topology next = topology_;
  topology::Region region = model.regions.back();
  region.id = RegionId{static_cast<uint16_t>(next.regions.size())};
  for (NodeNumber& listed : region.nodes) {
    Node node = *model.find(listed);
    listed = node.number = NodeNumber{++number};
    node.region = region.id;
    auto key = make_node_key(paths_, node.name);
    if (!key) return key.error();
    node.public_key = *std::move(key);
    next.nodes.push_back(std::move(node));
  }
  for (const topology::Region& other : topology_.regions)
    if (spec.wan_delay_ms > 0) next.links.push_back({other.id, region.id, spec.wan_delay_ms, 0});
  next.regions.push_back(std::move(region));
  return next;
}

Status DevCluster::add_region(const std::string& name, Progress& progress) {
  if (topology_.is_stretched()) return {Errc::refused, kKeepsItsSites};
  if (topology_.find_region(name) != nullptr)
    return {Errc::refused, "the cluster already has a region '" + name + "'"};
  const auto next = with_region(name);
  if (!next) return next.error();
  if (Status started = start_next(*next); !started) return started;
  return apply_next({}, progress);
}

Status DevCluster::remove_region(const std::string& name, bool is_dead, Progress& progress) {
  if (topology_.is_stretched()) return {Errc::refused, kKeepsItsSites};
  const topology::Region* region = topology_.find_region(name);
  if (region == nullptr) return {Errc::not_found, "found no region '" + name + "'"};
  if (topology_.regions.size() == 1)
    return {Errc::refused, "'" + name + "' is the last region; `atoll dev down --wipe` removes the cluster"};
  Topology next = topology_;
  vacate(next, region->id);
  if (Status written = write_topology(paths_.next_topology(), without_empty_places(next)); !written)
    return written;
  return apply_next(is_dead ? std::vector{name} : std::vector<std::string>(), progress);
}

Status DevCluster::fix_home(Progress& progress) {
  const auto now = ask_revision();
  if (!now) return now.error();
  if (now->number > 0) return ok();
  NodeOrder order;
  for (const Node& node : topology_.nodes)
    if (node.zone != spec_.regions.front()) order.names.push_back(node.name);
  ApplyOptions options;
  options.order = std::move(order);
  const auto applied = apply_topology(*this, options, progress);
  return applied ? ok() : Status(applied.error());
}

Status DevCluster::apply_next(std::vector<std::string> dead, Progress& progress) {
  ApplyOptions options;
  options.file = paths_.next_topology();
  options.dead = std::move(dead);
  if (const auto applied = apply_topology(*this, options, progress); !applied) return applied.error();
  if (Status adopted = adopt_next(); !adopted) return adopted;
  auto cuts = read_cuts(paths_);
  if (!cuts) return cuts.error();
  std::erase_if(*cuts, [&](const auto& cut) { return !check_ends({cut.a, cut.b}); });
  if (Status written = write_cuts(paths_, *cuts); !written) return written;
  spec_.regions.clear();
  for (const topology::Region& region : topology_.regions) spec_.regions.push_back(region.name);
  return write_manifest(paths_, spec_);
}

}  // namespace atolldb::tools
