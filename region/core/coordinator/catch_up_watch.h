#pragma once
// Finds the nodes of the region that have returned and are still catching up with the partitions that this
// node coordinates (rule 20 of docs/internals/replication.md). Such a node is a poor coordinator: its links,
// its event loop and its disk are busy with the missed updates of all partitions, even if one partition lacks
// little.
//
// Owned by Node. The result is Peer::lagging_partitions, which Fitness and Replicator read.
//
// Invariants:
// - A node begins to catch up only when it returns, so a busy follower does not lose its partitions.
// - The lag is measured in time, because the normal number of updates in flight depends on the load.

#include <map>
#include <vector>

#include "region/core/coordinator/coordinators.h"
#include "region/core/coordinator/fitness.h"

namespace atolldb::region {

class CatchUpWatch {
 public:
  CatchUpWatch(const NodeState& node, const Coordinators& coordinators, const Fitness& fitness, Peers& peers)
      : node_(node), coordinators_(coordinators), fitness_(fitness), peers_(peers) {}

  // Records that the peer is up again. It lags wherever it has not acknowledged every update.
  void note_return(NodeNumber peer);
  // Counts the partitions in which each such peer still lacks updates from before the previous count.
  // That includes the peers which only another node reports, because this node may succeed that node.
  void tick_second();
  // Returns the partitions of the peer's latest count.
  std::vector<PartitionId> lagging_partitions(NodeNumber peer) const;

 private:
  void record(NodeNumber peer, std::vector<PartitionId> lagging);

  const NodeState& node_;
  const Coordinators& coordinators_;
  const Fitness& fitness_;
  Peers& peers_;
  std::map<NodeNumber, std::vector<PartitionId>> lagging_;
  storage::LogPosition log_end_;  // the end of this node's log at the previous count or return
  Instant next_count_{INT64_MIN};
};

}  // namespace atolldb::region
