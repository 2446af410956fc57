#include "tools/atoll/topology/removal.h"

#include <algorithm>

#include "topology/reverts.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

// Majorities stay majorities. Other quorums only shrink to fit, so quorums that overlapped still overlap.
void lower_replicas(topology::Region& region, uint32_t n) {
  const bool has_majorities = region.r == region.n / 2 + 1 && region.w == region.r;
  for (uint32_t* quorum : {&region.r, &region.w}) *quorum = has_majorities ? n / 2 + 1 : std::min(*quorum, n);
  region.n = n;
}

}  // namespace

Result<Removal> Removal::of_nodes(const topology::Revision& now, const std::vector<std::string>& names) {
  const topology::Topology present = now.with_leaving();
  Removal removal;
  for (const std::string& name : names) {
    if (const topology::Node* node = present.find(name)) {
      if (now.step_of(node->region) != topology::RegionStep::serving)
        return {Errc::refused, "the region of " + name + " is being added or removed: `atoll region remove " +
                                   present.region(node->region).name +
                                   "` removes that region with all its nodes"};
      removal.nodes.push_back(node->number);
    } else if (present.find_region(name) != nullptr) {
      return {Errc::invalid, name + " is a region: `atoll region remove " + name + "` removes it"};
    } else if (const auto invited = std::ranges::find(now.invitations, name, &topology::Invitation::name);
               invited != now.invitations.end() && !now.has_left(invited->number) &&
               present.find(invited->number) == nullptr) {
      return {Errc::not_found,
              name + " is only invited: `atoll node invite --revoke " + name + "` shuts that machine out"};
    } else if (!topology::was_removed(now, name)) {
      return {Errc::not_found,
              "cluster " + present.cluster + " has no node " + name + "; `atoll status` lists its nodes"};
    }
  }
  return removal;
}

Result<Removal> Removal::of_regions(const topology::Revision& now, const std::vector<std::string>& names) {
  Removal removal;
  for (const std::string& name : names) {
    if (std::ranges::count(now.file.regions, name, &topology::Region::name) == 0)
      return {Errc::not_found, "cluster " + now.file.cluster + " has no region " + name + ", only " +
                                   joined(without_empty_places(now.file).regions, &topology::Region::name)};
    for (const topology::Region& region : now.file.regions)
      if (region.name == name && now.step_of(region.id) != topology::RegionStep::gone)
        removal.regions.push_back(region.id);
  }
  return removal;
}

bool Removal::covers(const topology::Node& node) const {
  return std::ranges::count(nodes, node.number) > 0 || std::ranges::count(regions, node.region) > 0;
}

Status Removal::operator()(const topology::Revision& now, topology::Topology& file) const {
  topology::Topology rest = now.target();
  for (const RegionId id : regions) vacate(rest, id);
  if (rest.nodes.empty())
    return {Errc::refused, "cluster " + rest.cluster + " must keep at least one region"};
  std::erase_if(rest.nodes, [this](const topology::Node& node) { return covers(node); });
  for (topology::Region& region : rest.regions) {
    if (std::erase_if(region.nodes, [&](NodeNumber node) { return rest.find(node) == nullptr; }) == 0)
      continue;
    const auto in_ring = static_cast<uint32_t>(
        std::ranges::count_if(region.nodes, [&](NodeNumber node) { return !now.is_out(node); }));
    if (in_ring == 0)
      return {Errc::refused, "region " + region.name +
                                 " would have no node in its ring: `atoll region remove " + region.name +
                                 "` removes the whole region"};
    if (in_ring < region.n) lower_replicas(region, in_ring);
  }
  file = without_empty_places(rest);
  return ok();
}

}  // namespace atolldb::tools
