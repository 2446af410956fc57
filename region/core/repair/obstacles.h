#pragma once
// The conditions under which one node agrees to a fold (docs/internals/replication.md, rules 38 and 39).
// Their executable form is tests/model/folding_model.py.
//
// If all nodes agree in both passes, no update beneath the floors exists that the
// coordinator lacks, and none can be made any more. That stays true, so a fold is valid whenever it arrives.

#include "region/core/formats/message.h"
#include "region/core/repair/hint_store.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

// Whether this node refuses the frames of the actor's process, because its node has left or has started
// again.
bool is_over(const NodeState& node, const Actor& actor);

// `partition` is nullptr if this node holds nothing of the partition.
FoldObstacle find_obstacle(const NodeState& node, const Partition* partition, const HintStore& hints,
                           const AskFold& question);

// Whether an update is uncommitted that had entered when Partition::last_entered() returned `last_entered`.
bool has_uncommitted_up_to(const Partition& partition, uint64_t last_entered);

// The name of the obstacle in reports and metrics.
const char* to_string(FoldObstacle obstacle);

}  // namespace atolldb::region
