#pragma once
// Keeps a node out of a cluster whose other nodes protect their client ports better
// (docs/operations/users.md).

#include <string>

#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

// Says which protection the new node lacks, or returns an empty string. `cluster` is the topology without
// the new node.
std::string need_of_protection(const topology::Topology& cluster, const topology::Node& fresh,
                               const Statuses& statuses);

}  // namespace atolldb::tools
