#pragma once
// Finds and fetches updates that a replica lacks although nobody is going to send them (rule 25 of
// docs/internals/replication.md). Streams trust acknowledgements, so such a gap would otherwise stay for
// good.
//
// A peer names only updates that it does not expect to be in flight. Lag and cut links therefore never count
// as a gap, and gaps are found while clients write. Owned by Comparisons.

#include <map>
#include <utility>

#include "region/core/formats/message.h"
#include "region/core/repair/exchange.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class ClockGaps {
 public:
  // A gap is reported after this many seconds in which nothing else was fetching the partition. The pull is
  // repeated at the same interval.
  static constexpr uint32_t kIdleSeconds = 10;

  ClockGaps(const NodeState& node, Work& work, HeldRows& held, const Partitions& partitions)
      : node_(node), work_(work), held_(held), partitions_(partitions) {}

  // `peer` has another clock than `partition`. This tells the peer which updates it must have.
  void tell_delivered(NodeNumber peer, bool peer_leads, const Partition& partition);
  void on_delivered(NodeNumber from, const Delivered& m, const Partition& partition);
  // `peer` has the same clock, so it holds nothing that is missing here.
  void forget(PartitionId partition, NodeNumber peer);
  void tick_second(Exchanges& exchanges);

 private:
  struct Gap {
    crdt::DotSet dots;
    uint32_t idle_seconds = 0;
  };

  bool may_fetch(const Partition& partition, NodeNumber from) const;
  void fetch(PartitionId partition, NodeNumber from, const Gap& gap, Exchanges& exchanges);

  const NodeState& node_;
  Work& work_;
  HeldRows& held_;
  const Partitions& partitions_;
  std::map<std::pair<PartitionId, NodeNumber>, Gap> gaps_;  // at most one per partition and peer
};

// Whether this node is the partition's active coordinator.
bool leads(const Partition& partition);

}  // namespace atolldb::region
