#pragma once
// Writes a topology as the TOML that parse() reads (docs/reference/topology.md).

#include <string>
#include <string_view>
#include <vector>

#include "topology/topology.h"

namespace atolldb::topology {

// parse(format(t)) gives t again. `t` must be one that parse() would accept; names, hosts and keys of such a
// topology need no quoting.
std::string format(const Topology& topology);
// Like format(), but omits n, r and w where they have their defaults, so that r and w follow an edited n.
std::string format_to_edit(const Topology& topology);

std::vector<uint32_t> whole_databases_in(const Placement& placement);
// Returns the placement's lines of [cluster], without the seed. Placement by hash gets no line, because older
// programs refuse unknown keys.
std::string format_placement(const Placement& placement, uint8_t first_format);

inline constexpr uint8_t kFirstFormatMax = 17;
// Returns Topology::first_format for a new cluster. Older programs may join a cluster without slots.
inline uint8_t first_format_of_new(const Placement& placement) {
  return placement.by_slots ? kFirstFormatMax : 0;
}
// Returns a text such as "256 partitions, placement by slots, whole databases 1-15".
std::string describe_placement(const Placement& placement);
// Says why a file with another digest cannot be applied to the cluster, and what to do.
std::string why_another_cluster(const Topology& cluster, const Topology& file);

// Returns the section of one node, preceded by an empty line.
std::string format(const Region& region, const Node& node);

// The comment in which `atoll topology show` passes the highest node number that the cluster has ever had on
// to `atoll node init`. It is a comment because older programs refuse unknown keys.
std::string format_highest_number(NodeNumber number);
// Returns the number in that comment, or 0 if `file` has no such comment.
NodeNumber find_highest_number(std::string_view file);

// Implements Topology::file_hash(). The hash is keyed with the seed, so it can be shown to anybody.
uint64_t hash_of(const Topology& topology);

}  // namespace atolldb::topology
