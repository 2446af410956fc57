#pragma once
// Remembers what answers have said of the coordinators of this node's region: which node to ask for a
// partition, and under which epoch and stamp an increment can be named (docs/internals/replication.md, rule
// 14). It may be outdated; a node that is asked by mistake says so.

#include <functional>
#include <optional>
#include <vector>

#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"
#include "region/request/request.h"

namespace atolldb::region {

class KnownCoordinators {
 public:
  using FindPartition = std::function<const Partition*(PartitionId)>;

  KnownCoordinators(const NodeState& node, Work& work, FindPartition partition)
      : node_(node),
        work_(work),
        partition_(std::move(partition)),
        known_(node.topology.placement.partitions) {}

  // The most likely coordinator of the partition: the node that an answer has named, the holder of the latest
  // epoch, or the first replica that is up.
  std::optional<NodeNumber> likely(PartitionId partition) const { return choose(partition, 0); }
  // The node to send a request to. Nodes that returned one and named nobody are asked again after all others.
  std::optional<NodeNumber> next_to_ask(PartitionId partition) const;

  // An answer names the coordinator, if any. `in_vain`: that is all it says, and it is news.
  void note_named(PartitionId partition, NodeNumber coordinator, bool in_vain);
  // Returns whether this ends a search for the coordinator.
  bool note_served(PartitionId partition, NodeNumber by);
  void note_down(NodeNumber node);

  // The epoch and the stamp that an answer tells.
  void note_term(PartitionId partition, const Response& response);
  // A fresh id for an increment, under the epoch that most likely stands. If another one does, the first
  // attempt is rejected, and the answer names it. `told_only`: that has happened.
  RequestId make_id(PartitionId partition, bool told_only);
  // Estimates the coordinator's time, for the id of a guarded write (rule 46).
  uint64_t time_at_coordinator(PartitionId partition) const;

 private:
  struct Known {
    NodeNumber named{};  // counts until this node promises a higher epoch than then
    Epoch named_at;
    size_t in_vain = 0;  // nodes asked in turn that could not serve and named nobody
    Epoch epoch;
    uint64_t stamp_ms = 0;
    Instant stamp_heard{INT64_MIN / 2};
  };
  const Known& known(PartitionId partition) const { return known_[raw(partition)]; }
  std::optional<NodeNumber> choose(PartitionId partition, size_t passed) const;
  Epoch highest(PartitionId partition) const;

  const NodeState& node_;
  Work& work_;
  FindPartition partition_;
  std::vector<Known> known_;  // by partition
};

}  // namespace atolldb::region
