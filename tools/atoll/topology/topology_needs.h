#pragma once
// What has to be put right before nodes can take a topology file. `atoll topology plan` lists it, and `apply`
// hands nothing over before it is done.

#include <string>
#include <vector>

#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/topology/topology_regions.h"

namespace atolldb::tools {

// Says why `file` must not be applied: it lacks nodes that others have added since `known`, the operator's
// copy, was made. Empty: it lacks none.
std::string find_overlooked(const topology::Topology& known, const topology::Topology& present,
                            const topology::Topology& file);

// Says why `file` must not be applied: it was made from an outdated copy, and would remove nodes or take
// other changes back that `known` does not show. Empty: it may be applied.
std::string why_outdated(const topology::Topology& known, const topology::Revision& now,
                         const topology::Topology& file);
// The same for a command that has fetched the topology by itself, which says nothing about what the operator
// has seen. The comments in the file at `path` tell that, or else `own_file`, which may be empty.
std::string why_outdated(const std::string& own_file, const topology::Revision& now,
                         const topology::Topology& file, const std::string& path);

// Asks the nodes that the cluster has, at their present addresses, and those that `file` adds.
Statuses ask_old_and_new(const KnownCluster& known, const topology::Revision& now,
                         const topology::Topology& file, const std::vector<RegionId>& dead = {});

// Lists what to do, in this order; empty: nothing. `statuses`: from ask_old_and_new(). `dead`: nobody waits
// for these. `file` is the next revision's ring_file().
std::vector<std::string> find_needs(const topology::Revision& now, const topology::Topology& file,
                                    const Statuses& statuses, const Dead& dead = {});
// Names the running nodes that `next` removes at once, so that their forwarded requests would get no answer.
std::vector<std::string> find_removal_risks(const topology::Revision& now, const topology::Revision& next,
                                            const Statuses& statuses);

}  // namespace atolldb::tools
