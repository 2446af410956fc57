#pragma once
// Guards the changes by which a cache ends, or begins to spare keys (rule 107 of
// docs/internals/replication/caches.md). The fences of a cache discard concurrent writes whatever the setting
// is by then, so all regions need those fences before any client relies on the new setting.

#include <string>

#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

// Returns what has to happen before the nodes may take `next`, or an empty string.
std::string need_of_ending_caches(const topology::Revision& now, const topology::Topology& next,
                                  const Statuses& statuses);

// Waits until all regions have the fences that such caches have left under the topology `before`.
Status await_ends_of_caches(const KnownCluster& known, const topology::Topology& before,
                            const topology::Revision& now);

}  // namespace atolldb::tools
