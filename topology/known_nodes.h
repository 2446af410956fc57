#pragma once
// What a changed topology file may do to nodes that the cluster knows (docs/operations/nodes.md). Each node
// is known by its number, and the region must survive a wrong address.

#include <string>
#include <vector>

#include "topology/topology.h"

namespace atolldb::topology {

// Returns "eu-1, eu-2". `file` has all these nodes.
std::string names_of_nodes(const Topology& file, const std::vector<NodeNumber>& nodes);

// Why a change cannot go on without these nodes, which hold W copies of some partition.
std::string why_not_without(const std::string& names);

// Whether its addresses, ports or public key differ: it has to be started anew.
bool has_moved(const Node& before, const Node& after);
// Lists the region's nodes that are in both files with different addresses, ports or public keys, as `after`
// has them.
std::vector<const Node*> nodes_moved(const Topology& before, const Topology& after, RegionId region);

// Says which node of `file` has the number of one and the key, address or name of another. Empty: none.
std::string find_mixed_up(const Topology& known, const Topology& file);
// Says which region gets several new addresses or keys at once: were they wrong, it would have no quorum left
// to take them back. Empty: none.
std::string find_moved_together(const Topology& known, const Topology& file);

}  // namespace atolldb::topology
