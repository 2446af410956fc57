#pragma once
// What a node does for its data when nobody asks: clears and deadlines are carried out, large collections
// counted, request ids and the index of conflicts kept in bounds, rows checked and compared. All of it goes
// in steps that requests do not notice, and rests while the node does not know what it holds.

#include <functional>
#include <set>

#include "region/core/coordinator/cache_evictor.h"
#include "region/core/expiry_surveys.h"
#include "region/core/fence_bounds.h"
#include "region/core/fence_removals.h"
#include "region/core/removals.h"
#include "region/core/repair/comparisons.h"
#include "region/core/repair/scrub.h"
#include "region/core/replica/partition.h"
#include "region/core/stale_deadlines.h"
#include "region/core/state/background_scans.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Upkeep {
 public:
  static constexpr Duration kSweepEvery = Duration::millis(4);  // while a collection is cleared in steps

  // `make_room`: begins a checkpoint if the store wants one; true: one runs.
  Upkeep(const NodeState& node, Work& work, Journal& journal, HeldRows& held, const Partitions& partitions,
         std::function<bool()> make_room, std::function<void(Partition&)> wake)
      : node_(node),
        work_(work),
        journal_(journal),
        held_(held),
        partitions_(partitions),
        make_room_(std::move(make_room)),
        wake_(std::move(wake)),
        removals_(node, work, journal, held, partitions),
        stale_deadlines_(node, journal, held, partitions),
        evictor_(node, work, partitions, wake_),
        expiry_surveys_(node, work, journal, held, partitions),
        fence_bounds_(node, journal, held, partitions),
        fence_removals_(node, work, journal, held, partitions),
        scrub_(node, work, journal, held, partitions),
        comparisons_(node, work, journal, held, partitions) {}

  // Steps that are due before the next tick; step() takes them.
  Instant next_step() const {
    return std::min({next_sweep_, next_removal_, next_index_walk_, next_eviction_, next_count_,
                     next_indexing_, scrub_.next_step()});
  }
  void step();
  void tick();
  // Nothing is under way.
  bool quiet() const { return !indexing_ && sweeping_.empty(); }

  // Request ids go ten minutes after they were made, a bounded number in each second.
  void forget_old_ids(storage::Batch& batch);
  void forget_surplus_ids();

  void note_checkpoint() {
    swept_in_checkpoint_ = 0;
    scrub_.note_checkpoint();
  }
  ExpirySurveys& expiry_surveys() { return expiry_surveys_; }
  Scrub& scrub() { return scrub_; }
  Comparisons& comparisons() { return comparisons_; }

 private:
  static constexpr size_t kIndexedAStep = 512, kCountedAStep = 1024;  // rows

  bool knows_its_data() const { return !node_.own.joining && node_.held.damaged.empty(); }
  void survey();
  void look_for_sweeps();
  void sweep();
  void remove_expired();
  void walk_expiry_index();
  void evict();
  void index_conflicts();
  void spill_snapshots();
  void trim_changes();
  void count_items();

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  const std::function<bool()> make_room_;
  const std::function<void(Partition&)> wake_;
  Instant next_survey_{INT64_MIN};
  Instant next_sweep_ = Instant::never();
  std::set<PartitionId> sweeping_;
  CleanupPace sweep_pace_;
  ScanWindows sweep_windows_{node_.clears.rows_a_step};
  PartitionId swept_{};             // last; the next one in the order is due
  size_t swept_in_checkpoint_ = 0;  // rows, since the one that runs began
  PartitionId indexed_{};           // whose index of conflicts is looked at next
  bool indexing_ = false;           // it was not whole
  Instant next_indexing_ = Instant::never();
  ScanWindows index_windows_{kIndexedAStep};
  LoopLoad index_load_;
  Instant next_count_ = Instant::never();
  ScanWindows count_windows_{kCountedAStep, kCountedAStep << 10};
  PartitionId counted_{};  // whose collections were counted last
  Removals removals_;
  Instant next_removal_;
  StaleDeadlines stale_deadlines_;
  Instant next_index_walk_ = Instant::never();
  CacheEvictor evictor_;
  Instant next_eviction_ = Instant::never();
  ExpirySurveys expiry_surveys_;
  FenceBounds fence_bounds_;
  FenceRemovals fence_removals_;
  Scrub scrub_;
  Comparisons comparisons_;
};

}  // namespace atolldb::region
