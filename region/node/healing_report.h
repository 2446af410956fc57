#pragma once
// The fields of the status that concern nodes which are out of the ring, and automatic re-replication
// (docs/internals/formats/reports.md).

#include <nlohmann/json.hpp>

#include "region/core/healing/steward.h"

namespace atolldb::node {

nlohmann::json nodes_out_json(const region::NodeState& state);
nlohmann::json nodes_held_json(const region::NodeState& state);
nlohmann::json healing_json(const region::NodeState& state, const region::Steward& steward);

}  // namespace atolldb::node
