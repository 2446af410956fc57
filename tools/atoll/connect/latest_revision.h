#pragma once
// Finds the topology that a cluster uses now, starting from a copy that may be outdated.

#include <string>
#include <vector>

#include "tools/atoll/connect/first_contact.h"
#include "topology/revision.h"

namespace atolldb::tools {

struct TopologyCopy {
  topology::Topology topology;
  uint64_t number = 0;  // the number of its revision, or 0 if that is unknown
};
Result<TopologyCopy> load_copy(const std::string& path);

// Returns whether both topologies describe the same cluster. A restored cold copy has the identity and the
// keys of its original, so the topologies must also share a node at the same address.
bool is_same_cluster(const topology::Topology& a, const topology::Topology& b);

// Prints a warning if KnownCluster::ask_revision() has found a split cluster, or another cluster.
void warn_if_refused(const Result<topology::Revision>& found);

// Groups the nodes for call_contacts(). The first group is small, and is spread over the regions.
std::vector<std::vector<Contact>> contact_groups(const topology::Topology& topology);

// Returns `file` without its removed regions. The nodes of `known` keep their client addresses, which may
// differ behind NAT.
topology::Topology with_known_addresses(const topology::Topology& file, const topology::Topology& known);

}  // namespace atolldb::tools
