#pragma once
// Writes the sections of a node's status that describe one mechanism each
// (docs/internals/formats/reports.md).

#include <nlohmann/json.hpp>

#include "region/core/node.h"

namespace atolldb::node {

// Adds the list `suspicions` and the failure detector's counters to a status, and phi to each entry of its
// `peers` (docs/operations/monitoring.md).
void add_suspicions(const region::NodeState& state, nlohmann::json& status);
// Adds the round trips within the region, and whether they make this node slow (rule 20).
void add_delays(const region::Node& node, nlohmann::json& status);
// Reports the size of the version vectors, and what keeps their obsolete entries from being folded.
nlohmann::json folding_json(const region::Node& node);
// These three report the nodes that are out of the ring or held, and the state of automatic re-replication.
nlohmann::json nodes_out_json(const region::NodeState& state);
nlohmann::json nodes_held_json(const region::NodeState& state);
nlohmann::json healing_json(const region::NodeState& state, const region::Steward& steward);
// Lists the moving partitions that this node coordinates with a write quorum in each ring that counts now.
nlohmann::json moving_writable_json(region::Node& node);
// Reports the running compaction, or else the last one.
nlohmann::json compaction_json(const storage::Compaction& compaction);
// Reports the node's weak writes and hints.
nlohmann::json weak_json(const region::Node& node);
// Reports the size of the change indexes, and the pages that readers have asked for.
nlohmann::json feed_json(const region::Node& node);

}  // namespace atolldb::node
