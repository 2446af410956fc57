#include "tools/atoll/topology/survival.h"

#include <algorithm>
#include <set>

#include "topology/agreement.h"
#include "topology/sites.h"

namespace atolldb::tools {
namespace {

// Nodes that are out of the ring also vote on topology changes.
bool can_change_without(const topology::Topology& file, const std::string& site) {
  std::set<NodeNumber> others;
  for (const topology::Node& node : file.nodes)
    if (node.zone != site) others.insert(node.number);
  return topology::are_enough(file, others, {});
}

}  // namespace

std::vector<std::string> describe_survival(const topology::Topology& file, const topology::OutNodes& out) {
  if (!file.is_stretched()) return {};
  const topology::Topology ring = without_out(file, out);
  const auto vital = topology::find_vital_sites(ring);
  const auto storing = topology::sites_in_ring(ring);
  std::vector<std::string> lines;
  if (vital.empty()) lines.emplace_back("the cluster survives the loss of any one site");
  for (const std::string& site : topology::sites_of(file)) {
    const std::string loss = "the loss of site " + site;
    if (const auto found = std::ranges::find(vital, site, &topology::VitalSite::name); found != vital.end()) {
      lines.push_back(loss + " stops the cluster" +
                      (storing.size() == 1 ? ", and loses all data that has no backup"
                       : found->loses_data ? ", and can lose acknowledged writes"
                                           : ", but loses no acknowledged write"));
      continue;
    }
    if (std::ranges::count(storing, site) == 0)
      lines.push_back("site " + site + " only forwards requests, and the cluster survives its loss");
    if (!can_change_without(file, site))
      lines.push_back(loss + " blocks topology changes, which need most of the nodes");
  }
  return lines;
}

}  // namespace atolldb::tools
