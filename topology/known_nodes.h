#pragma once
// Checks how a changed topology file alters existing nodes (docs/operations/nodes.md). A node is identified
// by its number, and its region must survive a wrong address.

#include <string>
#include <vector>

#include "topology/topology.h"

namespace atolldb::topology {

// Returns "eu-1, eu-2". `file` has all these nodes.
std::string names_of_nodes(const Topology& file, const std::vector<NodeNumber>& nodes);

// Explains that a change cannot proceed without these nodes, which hold W replicas of some partition.
std::string why_not_without(const std::string& names);

// Returns whether the node's addresses, ports or public key differ, which requires a restart.
bool has_moved(const Node& before, const Node& after);
// Lists the region's nodes that are in both files with different addresses, ports or public keys, as `after`
// has them.
std::vector<const Node*> nodes_moved(const Topology& before, const Topology& after, RegionId region);

// Describes a node of `file` with one known node's number and another's key, address or name, or returns "".
std::string find_mixed_up(const Topology& known, const Topology& file);
// Describes a region in which several nodes change their address or key at once, or returns "". If the new
// values were wrong, the region would have no quorum left to undo the change.
std::string find_moved_together(const Topology& known, const Topology& file);

}  // namespace atolldb::topology
