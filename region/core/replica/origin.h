#pragma once
// Tells the mutators of a replica for which region they write, and which formats they may use.

#include "crdt/replica/replica.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

inline crdt::Origin origin_of(const NodeState& node) {
  return {
      .region = node.region,
      .regions = node.topology.regions.size(),
      .checks_deliveries = node.compatibility.allows(Feature::checked_deliveries),
      .marks_records = node.compatibility.allows(Feature::marked_records),
      .records_runs = node.compatibility.allows(Feature::stream_runs),
      .versions_lists = node.compatibility.allows(Feature::list_versions),
      .records_basis = node.topology.regions.size() > 1 && node.compatibility.allows(Feature::sibling_basis)};
}

}  // namespace atolldb::region
