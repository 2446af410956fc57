#pragma once
// Removes what has expired, in bounded steps. It is removed by ordinary updates of its coordinator, once
// every other region has told all that it did before the deadline: one of them may have prolonged it. A
// region that has told nothing for a day is not waited for (rule 15 of docs/internals/data-model.md).

#include <map>
#include <memory>
#include <set>

#include "region/core/coordinator/coordinator.h"
#include "region/core/replica/partition.h"

namespace atolldb::region {

class Removals {
 public:
  Removals(const NodeState& node, Work& work, Journal& journal, HeldRows& held, const Partitions& partitions)
      : node_(node), work_(work), journal_(journal), held_(held), partitions_(partitions) {}

  static constexpr Duration kEvery = Duration::millis(4), kPauseMin = Duration::millis(3);
  static constexpr Duration kAskForHorizonEvery = Duration::seconds(2);
  static constexpr Duration kRegionAway = Duration::seconds(86'400);

  // The next step of the next partition where something is due. False: nothing is.
  bool step();
  // Drops baselines of deleted totals that nobody can need any more. False: none may go now.
  bool drop_baselines();
  // Strips the contexts that wait for updates which were lost with a region (rule 30 of
  // docs/internals/replication.md). False: none may go now.
  bool strip_retired();
  // The partition that step() has looked at.
  PartitionId last() const { return last_; }

 private:
  struct Wait {
    uint64_t covered_ms = 0;
    Instant since;  // when that was news
  };

  bool step(Partition& partition, uint64_t now_ms);
  uint64_t ask_for_watermarks(const Partition& partition, uint64_t now_ms);
  uint64_t marked(Coordinator& coordinator, PartitionId partition, uint64_t now_ms) const;
  void ask_for_horizons();
  void look_for_retired();
  void ask_for_horizon(Partition& partition);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  PartitionId last_{};
  Instant next_horizons_{INT64_MIN}, next_retired_{INT64_MIN};
  std::set<PartitionId> stripping_;       // they have rows that wait for retired nodes
  std::map<PartitionId, Instant> rests_;  // until then nothing can be removed there
  std::map<std::pair<PartitionId, RegionId>, Wait> waits_;
};

}  // namespace atolldb::region
