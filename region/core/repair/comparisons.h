#pragma once
// Compares each partition with its replicas in all regions, so that no difference lasts unnoticed (rule 25 of
// docs/internals/replication.md). Replicas with different clocks go to ClockGaps. Replicas with equal clocks
// must hold equal rows; if their digests differ, that is reported until LeafVotes has repaired it. Until then
// exchanges pass over such rows (Exchanges::difference).

#include "region/core/formats/message.h"
#include "region/core/repair/clock_gaps.h"
#include "region/core/repair/leaf_votes.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Comparisons {
 public:
  Comparisons(const NodeState& node, Work& work, Journal& journal, HeldRows& held,
              const Partitions& partitions)
      : node_(node),
        work_(work),
        held_(held),
        partitions_(partitions),
        gaps_(node, work, held, partitions),
        votes_(node, work, journal, held, partitions) {}

  static constexpr Duration kEvery = Duration::seconds(60);
  static constexpr size_t kPartitionsMax = 256;  // at a time

  void tick();
  void on_sum(NodeNumber from, const PartitionSum& theirs, const Partition& partition);
  void on(NodeNumber from, const Delivered& m, const Partition& partition) {
    gaps_.on_delivered(from, m, partition);
  }
  void on(NodeNumber from, const AskLeafVote& m, const Partition& partition);
  void on(NodeNumber from, const LeafVote& m, const Partition& partition);

  ClockGaps& gaps() { return gaps_; }
  LeafVotes& votes() { return votes_; }

 private:
  void send_sums();
  void forget_absent();
  bool has_clock(const Partition& partition, uint64_t clock_hash) const;
  void note_rows(PartitionId partition, NodeNumber peer, bool equal);

  const NodeState& node_;
  Work& work_;
  HeldRows& held_;
  const Partitions& partitions_;
  ClockGaps gaps_;
  LeafVotes votes_;
  Instant next_{INT64_MIN};
  PartitionId at_{};
};

}  // namespace atolldb::region
