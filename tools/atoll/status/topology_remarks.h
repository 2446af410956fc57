#pragma once
// Builds the remarks of `atoll status` about a topology change in progress, and about an outdated local
// topology file (docs/operations/monitoring.md).

#include <string>
#include <vector>

#include "tools/atoll/connect/known_cluster.h"
#include "tools/atoll/topology/topology_arrivals.h"

namespace atolldb::tools {

struct TopologyNews {
  bool is_outdated = false;    // The file that -t names differs from `now`.
  topology::Revision now;      // the revision that the nodes use
  Arrivals arrivals;           // the progress of the partitions that `now` moves
  bool is_half_begun = false;  // The next revision has been proposed, but the nodes do not use it yet.
};

// Queries the nodes of `cluster` that have reported their status. `nodes` has the reports, in topology order.
std::vector<std::string> find_topology_remarks(const KnownCluster& cluster,
                                               const std::vector<nlohmann::ordered_json>& nodes);
std::vector<std::string> remarks_on(const TopologyNews& news);

}  // namespace atolldb::tools
