#include "tools/atoll/connect/topology_in_use.h"

#include <iostream>
#include <utility>
#include <vector>

#include "tools/atoll/connect/connect.h"
#include "tools/atoll/connect/latest_revision.h"
#include "topology/known_nodes.h"
#include "topology/sites.h"

namespace atolldb::tools {
namespace {

// Says how `known` differs in a way that matters, or returns an empty string. A node that only `known` has,
// and that has never left, is about to be added.
std::string find_difference(const topology::Topology& known, const topology::Revision& now) {
  std::vector<NodeNumber> lacking, left;
  for (const topology::Node& node : now.file.nodes)
    if (known.find(node.number) == nullptr) lacking.push_back(node.number);
  if (!lacking.empty()) return "lacks " + topology::names_of_nodes(now.file, lacking);
  for (const topology::Node& node : known.nodes)
    if (now.has_left(node.number)) left.push_back(node.number);
  if (!left.empty()) return "still lists " + topology::names_of_nodes(known, left);
  for (const topology::Region& region : known.regions)
    if (const topology::Region* used = now.file.find_region(region.name);
        used != nullptr && used->n != region.n)
      return "has another n for region " + region.name;
  return {};
}

}  // namespace

std::optional<KnownCluster> find_topology_in_use(const std::string& path, const KnownCluster& known) {
  const auto now = known.ask_revision();
  warn_if_refused(now);
  const std::string difference = now ? find_difference(known.topology(), *now) : "";
  if (!now || difference.empty()) return std::nullopt;
  std::cerr << "atoll: " << path << " is outdated: it " << difference
            << ". This command uses the topology of the nodes, which `atoll topology show` prints.\n";
  return known.with(with_known_addresses(now->file, known.topology()));
}

Result<KnownCluster> load_cluster_in_use(const Globals& globals) {
  auto known = load_cluster(globals);
  if (const auto chosen = choose_cluster(globals); !known || (chosen && chosen->follows_cluster()))
    return known;
  return find_topology_in_use(topology_path(globals), *known).value_or(*known);
}

Result<Cluster> open_cluster_in_use(const Globals& globals) {
  const auto known = load_cluster_in_use(globals);
  return known ? Cluster::open(*known) : known.error();
}

Result<KnownCluster> load_cluster_for(const Globals& globals, const Whom& whom) {
  auto known = load_cluster(globals);
  if (!known || ((whom.region.empty() || has_location(known->topology(), whom.region)) &&
                 (whom.node.empty() || known->topology().find(whom.node) != nullptr)))
    return known;
  return find_topology_in_use(topology_path(globals), *known).value_or(*known);
}

}  // namespace atolldb::tools
