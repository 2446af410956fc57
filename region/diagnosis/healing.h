#pragma once
// What `atoll status` says of nodes that are out of the ring or held, and of automatic re-replication
// (docs/operations/self-healing.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "topology/topology.h"

namespace atolldb::diagnosis {

// Returns `file` with the nodes that are out in no region's list, so that its rings are those in use.
topology::Topology ring_topology(const topology::Topology& file,
                                 const std::vector<nlohmann::ordered_json>& nodes);

// What the stewards do or wait for, and which nodes they have taken out.
std::vector<std::string> find_healing(const topology::Topology& file,
                                      const std::vector<nlohmann::ordered_json>& nodes);
// The nodes that operators have taken out or hold.
std::vector<std::string> find_orders(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
