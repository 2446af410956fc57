#pragma once
// What a node's status says about its failure detector (docs/operations/monitoring.md).

#include <nlohmann/json_fwd.hpp>

#include "region/core/state/node_state.h"

namespace atolldb::node {

// Adds the list `suspicions` and the detector's counters to a status, and phi to each entry of its `peers`.
void add_suspicions(const region::NodeState& state, nlohmann::json& status);

}  // namespace atolldb::node
