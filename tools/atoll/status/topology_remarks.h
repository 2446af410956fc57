#pragma once
// What `atoll status` says of a changed topology file that nodes are on their way to, and of one on this
// machine that is outdated (docs/operations/monitoring.md).

#include <string>
#include <vector>

#include "tools/atoll/topology/topology_answers.h"
#include "tools/atoll/topology/topology_arrivals.h"

namespace atolldb::tools {

struct TopologyNews {
  bool is_outdated = false;    // -t is another file than `now`
  topology::Revision now;      // what the nodes go by
  Arrivals arrivals;           // while it moves partitions
  bool is_half_begun = false;  // the regions have noted the next file, and the nodes do not have it
};

// Asks the nodes of `known` that have answered to `status`; `nodes` has what they said, in the topology's
// order.
std::vector<std::string> find_topology_remarks(const topology::Topology& known,
                                               const std::vector<nlohmann::ordered_json>& nodes);
std::vector<std::string> remarks_on(const TopologyNews& news);

}  // namespace atolldb::tools
