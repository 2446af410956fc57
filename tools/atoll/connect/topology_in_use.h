#pragma once
// The operator's topology file may be older than the topology that the nodes use. A command that reports on
// all nodes or regions would then leave some of them out, and its report would be wrong.

#include <optional>
#include <string>

#include "crdt/base/result.h"
#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/connect/connect.h"
#include "topology/topology.h"

namespace atolldb::tools {

// Asks the nodes of `known`, the file at `path`. If they have other nodes or replicas than `known`, this
// warns on standard error and returns their topology. The nodes of `known` keep their addresses, which may
// differ behind NAT.
std::optional<KnownCluster> find_topology_in_use(const std::string& path, const KnownCluster& known);

// load_cluster(), corrected by find_topology_in_use().
Result<KnownCluster> load_cluster_in_use(const Globals& globals);
// Opens a handle on that topology, for requests that name their node.
Result<Cluster> open_cluster_in_use(const Globals& globals);
// Like load_cluster_in_use(), but asks the nodes only if the file lacks the region or the node of `whom`. In
// all other cases, the client library learns the current topology by itself.
Result<KnownCluster> load_cluster_for(const Globals& globals, const Whom& whom);

}  // namespace atolldb::tools
