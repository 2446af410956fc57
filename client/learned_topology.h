#pragma once
// A client keeps the region ids of the file that it was opened with, because requests in flight and the
// application's targets name them. The cluster's ids may differ, so regions are matched by name.

#include "topology/revision.h"

namespace atolldb::client {

// Returns `known` with the nodes that the cluster has now. A region that has left keeps its id and has no
// nodes, and new regions that serve follow the others. Nodes that have left stay in `nodes`, because they may
// owe answers.
topology::Topology learned_topology(const topology::Topology& known, const topology::Revision& cluster);

}  // namespace atolldb::client
