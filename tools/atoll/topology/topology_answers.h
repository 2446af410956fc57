#pragma once
// Asks the nodes for their status, for `atoll topology` and `atoll status`.

#include <map>
#include <nlohmann/json.hpp>
#include <vector>

#include "crdt/base/result.h"
#include "tools/atoll/connect/latest_revision.h"
#include "tools/atoll/connect/node_calls.h"
#include "topology/revision.h"

namespace atolldb::tools {

// Maps each node that has answered to its status. Older versions lack some fields, so callers must read the
// fields with value().
using Statuses = std::map<NodeNumber, nlohmann::ordered_json>;

std::vector<NodeNumber> numbers_outside(const topology::Topology& topology,
                                        const std::vector<RegionId>& regions);
// Asks these nodes of `topology`, all at once.
std::vector<NodeAnswer> ask_nodes(const topology::Topology& topology, const std::vector<NodeNumber>& nodes,
                                  region::Op op, Bytes value = {});
Statuses ask_statuses(const topology::Topology& topology, const std::vector<NodeNumber>& nodes);
// Errc::forbidden: the nodes refuse their status to this user. ask_statuses() leaves such nodes out, so call
// this before you blame nodes for their silence.
Status check_may_see_statuses(const topology::Topology& topology);

}  // namespace atolldb::tools
