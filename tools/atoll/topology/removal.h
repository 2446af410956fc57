#pragma once
// The edits behind `atoll node remove` and `atoll region remove`. A removal names its nodes and regions by
// their numbers, so it never hits a later node or region of the same name.

#include <string>
#include <vector>

#include "topology/revision.h"

namespace atolldb::tools {

struct Removal {
  std::vector<NodeNumber> nodes;
  std::vector<RegionId> regions;

  // These two leave out what has been removed completely, and refuse names that the cluster never had.
  static Result<Removal> of_nodes(const topology::Revision& now, const std::vector<std::string>& names);
  static Result<Removal> of_regions(const topology::Revision& now, const std::vector<std::string>& names);

  bool empty() const { return nodes.empty() && regions.empty(); }
  bool covers(const topology::Node& node) const;
  // Is a TopologyEdit. If a region keeps fewer than n nodes in its ring, its n and its quorums go down.
  Status operator()(const topology::Revision& now, topology::Topology& file) const;
};

}  // namespace atolldb::tools
