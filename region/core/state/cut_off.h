#pragma once
// Waiting for a partition is of no use while too few of its replicas can be reached. A request that has to
// wait then fails after a moment instead of after its whole timeout (rule 31 of
// docs/internals/replication.md). No request is refused in advance, so a request that needs fewer replicas is
// still served.

#include "region/core/state/node_state.h"

namespace atolldb::region {

// Whether this node has lacked the partition's read or write quorum for longer than a failover takes.
bool is_cut_off(const NodeState& node, PartitionId partition);

// The deadline of a request that waits for a partition from which this node is cut off.
inline Instant shortened(Instant deadline, Instant now) {
  constexpr Duration kWaitMax = Duration::millis(250);
  return std::min(deadline, now + kWaitMax);
}

// Whether this node has lost contact with a replica of the partition. Nobody can then tell that an increment
// of an earlier epoch was not counted (rule 14).
bool misses_a_replica(const NodeState& node, PartitionId partition);

// Whether this node tells its peers that its disk has been full for some seconds.
bool reports_full_disk(const NodeState& node);

// Whether W replicas are up, but only with replicas that report a full disk. The coordinator then begins no
// pending write except removals, and the full replicas take the earlier pending writes into their reserve.
bool needs_full_disk(const NodeState& node, const Members& members);
// Returns whether this node, or a running replica of the partition in this region, has a full disk.
bool has_full_replica(const NodeState& node, PartitionId partition);

}  // namespace atolldb::region
