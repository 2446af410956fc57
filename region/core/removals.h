#pragma once
// Removes expired values in bounded steps, by ordinary updates of their coordinator (rule 7 of
// tests/model/EXPIRY.md). Another region may have extended a TTL, so a removal waits until every other region
// has delivered all that it did before the expiry time, however long that takes.

#include <functional>
#include <map>
#include <memory>
#include <set>

#include "region/core/coordinator/coordinator.h"
#include "region/core/replica/partition.h"
#include "region/core/state/cleanup_pace.h"

namespace atolldb::region {

class Removals {
 public:
  Removals(const NodeState& node, Work& work, Journal& journal, HeldRows& held, const Partitions& partitions)
      : node_(node), work_(work), journal_(journal), held_(held), partitions_(partitions) {}

  static constexpr Duration kEvery = Duration::millis(4), kPauseMin = Duration::millis(3);
  static constexpr Duration kAskForHorizonEvery = Duration::seconds(2);

  // Takes a step whose size follows the writes since the previous step (rule 104), and passes each changed
  // partition to `wake`. Returns false if nothing can be removed now.
  bool step(const std::function<void(Partition&)>& wake);
  // Returns whether writes have left much more removable work than the steps have done.
  bool is_behind() const { return pace_.is_behind(); }
  // Drops baselines of deleted totals that nobody can need any more. False: none may go now.
  bool drop_baselines();
  // Strips the contexts that wait for updates which were lost with a region (rule 30 of
  // docs/internals/replication.md). False: none may go now.
  bool strip_retired();

 private:
  // All regions have the updates that other regions than this one made before `until_ms`. That time becomes
  // `awaited_ms` once all regions have the `awaited` updates.
  struct Spread {
    uint64_t until_ms = 0, awaited_ms = 0;
    crdt::DotSet awaited;
  };

  struct Progress {
    CleanupPace pace;
    Instant rests_until{INT64_MIN}, next_question{INT64_MIN};
    // A region that is not the first leaves this entry's key to earlier regions until `awaited_until_ms`.
    // After that, the region itself removes what has expired by `taken_over_ms`.
    Bytes awaited;
    uint64_t awaited_until_ms = 0, taken_over_ms = 0;
  };

  Duration rest() const;
  size_t visit(Partition& partition, size_t work_max, size_t& unearned);
  uint64_t safe_until(Partition& partition, Progress& progress, uint64_t now_ms);
  bool await_earlier_region(Partition& partition, const DeadlineIndex::Due& entry, uint64_t now_ms);
  bool is_everywhere(const Partition& partition, const crdt::DotSet& dots) const;
  uint64_t advance_spread(const Partition& partition, uint64_t covered_ms);
  size_t step(Partition& partition, uint64_t now_ms, size_t work_max);
  bool hurry_marked_layers(Partition& partition, uint64_t now_ms);
  uint64_t ask_for_watermarks(const Partition& partition, uint64_t now_ms, bool may_ask);
  uint64_t marked(Coordinator& coordinator, PartitionId partition, uint64_t now_ms) const;
  void ask_for_horizons();
  void ask_for_horizons_of_ranges();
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
  Instant next_horizons_{INT64_MIN}, next_range_horizons_{INT64_MIN}, next_retired_{INT64_MIN};
  std::set<PartitionId> stripping_;  // they have rows that wait for retired nodes
  std::map<PartitionId, Progress> progress_;
  CleanupPace pace_;
  Instant stepped_{INT64_MIN / 2}, dropped_{INT64_MIN / 2};
};

}  // namespace atolldb::region
