#pragma once
// Computes for `atoll topology plan` which partitions a changed topology file moves to which nodes.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "topology/topology.h"

namespace atolldb::tools {

struct NodeMoves {
  uint32_t before = 0, after = 0;             // the number of partitions that the node holds
  std::map<NodeNumber, uint32_t> comes_from;  // Counts the node's new partitions by their current leader.
  uint32_t leads = 0;                         // Counts the partitions led by the node that get a new replica.
  uint32_t comes() const;
};

// Returns the moves of each node. Both files must have the same regions and partitions.
std::map<NodeNumber, NodeMoves> moves_between(const topology::Topology& from, const topology::Topology& to);

// Returns the minimum duration of the move, however little data there is. Each partition goes through several
// stages, and only a few partitions move at a time (docs/internals/replication.md, rule 21).
uint32_t seconds_of_steps(const topology::Topology& from, const topology::Topology& to);

// Returns warnings about quorums that depend on a single node or zone.
std::vector<std::string> risks_of(const topology::Topology& topology);
// Returns warnings about what fails if a node's new address, port or public key is wrong.
std::vector<std::string> risks_of_moved_nodes(const topology::Topology& from, const topology::Topology& to);

}  // namespace atolldb::tools
