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
  // These two lie beside the topology.
  std::string token() const;
  std::string settings() const;
};

// The public half of the node's key, which is made where there is none. Secrets that root has made or copied
// are given to the node's user.
Result<std::string> keep_node_key(const NodeFiles& files);

// Its ports are `base_port` and those 1000, 2000, 3000 and 4000 above.
topology::Node node_at(const std::string& name, const std::string& address, uint16_t base_port);

// Returns the [[region]] section of a region that has one node so far.
std::string region_of_one(const std::string& region);

// The topology file of a cluster that has this node only, with comments for whoever lets it grow.
std::string cluster_of_one(const std::string& cluster, const std::string& region, const std::string& seed,
                           const Placement& placement, const topology::Node& node);

// Prepares the settings of a machine that has no cluster yet.
Status write_new_settings(const NodeFiles& files, const topology::Node& node);

// Writes the settings, token.key and then the topology, so that where the topology is, all is there.
Status write_cluster_of_one(const NodeFiles& files, const topology::Node& node, const std::string& topology);

}  // namespace atolldb::tools
