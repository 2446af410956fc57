#pragma once
// Tells the store which part of the log the backlogs and the syncs of a node need. The store decides how much
// of that part the disk can keep (storage/log/log_budget.h).

#include "region/core/repair/exchange.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

// Also drops the backlog entries whose log is gone, or for which there is no memory. Call this once a second.
void retain_log(const NodeState& node, storage::Store& store, const Partitions& partitions,
                const Exchanges& exchanges);

}  // namespace atolldb::region
