#pragma once
// Lets root operate the cluster from a node's machine without a context. Whoever can read a node's data
// directory finds the current topology there, and the node's key, which the cluster accepts as root.

#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/connect/latest_revision.h"

namespace atolldb::tools {

// Returns the topology file of each Instance, below the directory that ATOLL_ROOT names.
std::vector<std::string> system_topology_files();

// Returns the latest copy that a node of this machine keeps of the file's cluster, or else the file itself.
Result<TopologyCopy> load_system_topology(const std::string& path);

// If `own` is one of two clusters of this machine, returns the topology file of the other cluster.
std::optional<std::string> other_system_file(const topology::Topology& own);

// Returns the key file of a node of `topology` on this machine, if the cluster accepts that key as root.
// Otherwise, returns an empty text.
std::string find_root_key(const topology::Topology& topology);

// Returns the node whose secret key is in this file, or nullptr.
const topology::Node* node_with_key(const topology::Topology& topology, const std::string& key_file);

}  // namespace atolldb::tools
