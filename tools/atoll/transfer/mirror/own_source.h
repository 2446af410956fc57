#pragma once
// Keeps an import from reading the cluster into which it writes. Addresses and names cannot tell two clusters
// apart, but every node of a cluster accepts that cluster's session tokens, even in a region that is cut off.

#include "tools/atoll/connect/cluster.h"
#include "tools/atoll/transfer/redis/server.h"

namespace atolldb::tools::migration {

// The target must outlive the returned check.
Server::Check refuse_nodes_of(const Cluster& target);

}  // namespace atolldb::tools::migration
