#pragma once
// What a machine needs before its first node starts: the node's key and, for a cluster of its own, a topology
// file with the secret of session tokens beside it. Each step goes on with what an interrupted one has left.

#include <cstdint>
#include <string>

#include "crdt/base/result.h"
#include "topology/topology.h"

namespace atolldb::tools {

struct NodeFiles {
  std::string topology;  // the cluster's file
  std::string data;      // the node's directory
  std::string key() const { return data + "/node.key"; }
  std::string joining() const;
  // Returns the path of a file in the folder of the topology file.
  std::string beside(const std::string& name) const;
  std::string token() const { return beside("token.key"); }
  std::string settings() const { return beside("atolld.toml"); }
};

// Root makes the files, and the node runs as the user who owns the folder of all data directories.
Status give_to_node(const std::string& path, const NodeFiles& files);
// Replaces a file that only the node's user may read.
Status write_for_node(const std::string& path, const std::string& content, const NodeFiles& files);

// Stores the key, unless the node has a key. The caller holds the machine's lock.
Status store_node_key(const NodeFiles& files, const std::string& secret_key);
// Stores the encoded users with which the node starts, unless the node has started before.
Status write_first_users(const NodeFiles& files, const std::string& users);

inline constexpr const char* kAdministrator = "ops";
// Creates the users of a new cluster, and returns the administrator's secret key.
Result<std::string> write_administrator(const NodeFiles& files, bool requires_tls);
// Returns the credential for a user's secret key, without asking a node.
Result<std::string> credential_from_files(const NodeFiles& files, const std::string& secret_key);

// The public half of the node's key, which is made where there is none. Secrets that root has made or copied
// are given to the node's user.
Result<std::string> keep_node_key(const NodeFiles& files);

// Its ports are `base_port` and those 1000, 2000, 3000 and 4000 above.
topology::Node node_at(const std::string& name, const std::string& address, uint16_t base_port);

// Returns the [[region]] section of a region that has one node so far.
std::string region_of_one(const std::string& region);

// The topology file of a cluster that has this node only, with comments for whoever lets it grow.
std::string cluster_of_one(const std::string& cluster, const std::string& region, const Placement& placement,
                           const topology::Node& node, bool stretched);

// Prepares the settings of a machine that has no cluster yet.
Status write_new_settings(const NodeFiles& files, const topology::Node& node);

}  // namespace atolldb::tools
