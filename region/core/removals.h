#pragma once
// Removes expired values in bounded steps, by ordinary updates of their coordinator (rule 7 of
// tests/model/EXPIRY.md). Another region may have extended a TTL, so a removal waits until every other region
// has delivered all that it did before the expiry time, however long that takes.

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
  // All regions have the updates that other regions than this one made before `until_ms`. That time becomes
  // `awaited_ms` once all regions have the `awaited` updates.
  struct Spread {
    uint64_t until_ms = 0, awaited_ms = 0;
    crdt::DotSet awaited;
  };

  bool is_everywhere(const Partition& partition, const crdt::DotSet& dots) const;
  uint64_t advance_spread(const Partition& partition, uint64_t covered_ms);
  bool step(Partition& partition, uint64_t now_ms);
  bool hurry_marked_layers(Partition& partition, uint64_t now_ms);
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
  std::map<PartitionId, Spread> spreads_;
  std::map<PartitionId, Bytes> hurried_;  // hurry_marked_layers() has passed the entries up to these names.
  PartitionId last_{};
  Instant next_horizons_{INT64_MIN}, next_retired_{INT64_MIN};
  std::set<PartitionId> stripping_;       // they have rows that wait for retired nodes
  std::map<PartitionId, Instant> rests_;  // until then nothing can be removed there
};

}  // namespace atolldb::region
