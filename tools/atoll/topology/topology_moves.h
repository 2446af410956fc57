#pragma once
// What a changed topology file brings to whom: for `atoll topology plan`.

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "topology/topology.h"

namespace atolldb::tools {

struct NodeMoves {
  uint32_t before = 0, after = 0;             // partitions that it holds
  std::map<NodeNumber, uint32_t> comes_from;  // how many of those that it gets are led by this node now
  uint32_t leads = 0;                         // The node leads so many partitions that get a new replica.
  uint32_t comes() const;
};

// By node, of the regions whose rings differ; both files have the same regions and partitions.
std::map<NodeNumber, NodeMoves> moves_between(const topology::Topology& from, const topology::Topology& to);

// How long the move takes at least, however little data there is: each partition goes through its stages, a
// few at a time (docs/internals/replication.md, rule 21).
uint32_t seconds_of_steps(const topology::Topology& from, const topology::Topology& to);

// What is at risk, in words: quorums that stand or fall with one node or zone.
std::vector<std::string> risks_of(const topology::Topology& topology);
// What stops if a node's new address, port or public key is wrong.
std::vector<std::string> risks_of_moved_nodes(const topology::Topology& from, const topology::Topology& to);

}  // namespace atolldb::tools
