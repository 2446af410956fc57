#pragma once
// Finds the topology that a cluster uses now, starting from a copy that may be outdated.

#include <optional>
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

// Returns the latest revision that any node of `known` uses. Fails with Errc::version if a node is too old
// for live changes, Errc::unavailable if no node answers, and Errc::refused if the cluster has split in two.
Result<topology::Revision> ask_revision(const topology::Topology& known);
Result<topology::Revision> ask_revision(const topology::Topology& known,
                                        const std::vector<NodeNumber>& nodes);

// Groups the nodes for call_contacts(). The first group is small, and is spread over the regions.
std::vector<std::vector<Contact>> contact_groups(const topology::Topology& topology);

// Asks a few nodes, without waiting for the slow ones. If none answers, this asks the other nodes, and then
// `last_resort`. Errc::unavailable: no node that is as recent as the copy answers. Errc::forbidden: the nodes
// refuse the key. Errc::refused: the addresses belong to more than this one cluster.
Result<topology::Revision> find_latest_revision(const TopologyCopy& copy, const std::string& secret_key,
                                                const std::optional<Contact>& last_resort = {});

// Returns `file` without its removed regions. The nodes of `known` keep their client addresses, which may
// differ behind NAT.
topology::Topology with_known_addresses(const topology::Topology& file, const topology::Topology& known);

}  // namespace atolldb::tools
