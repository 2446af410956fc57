#pragma once
// Writes a topology as the TOML that parse() reads (docs/reference/topology.md).

#include <string>
#include <string_view>

#include "topology/topology.h"

namespace atolldb::topology {

// parse(format(t)) gives t again. `t` must be one that parse() would accept; names, hosts and keys of such a
// topology need no quoting.
std::string format(const Topology& topology);
// The same without the numbers of replicas that hold anyway, so that r and w follow whoever edits n.
std::string format_to_edit(const Topology& topology);

// The section of one node, behind an empty line.
std::string format(const Region& region, const Node& node);

// The comment in which `atoll topology show` passes the highest node number that the cluster has ever had on
// to `atoll node init`. It is a comment because older programs refuse unknown keys.
std::string format_highest_number(NodeNumber number);
// Returns the number in that comment, or 0 if `file` has no such comment.
NodeNumber find_highest_number(std::string_view file);

// Topology::file_hash(). Keyed with the seed, so that it can be shown to anybody.
uint64_t hash_of(const Topology& topology);

}  // namespace atolldb::topology
