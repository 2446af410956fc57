#include "region/core/upkeep.h"

#include <algorithm>
#include <utility>

#include "region/core/replica/request_ids.h"

namespace atolldb::region {

namespace {
constexpr size_t kForgetASecond = 20'000;
constexpr size_t kForgetAtOnce = 2'000;
constexpr size_t kIndexLooksAStep = 64;
constexpr Duration kIndexEvery = Duration::millis(1);
constexpr size_t kTrimmedATick = 256;  // The unit is a block of a change index.
constexpr size_t kEvictedAStep = 32, kEvictedBesideClients = 8;
constexpr uint64_t kFeedHourMs = 3'600'000;
constexpr Duration kCountEvery = Duration::millis(4);
// While a checkpoint runs, deleting large collections may erase only this many rows, so that most of the
// active memtable stays free for requests.
constexpr size_t kSweptInCheckpointMax = 4000;

// Cuts the partitions that have more than an equal share of the node's memory for receipts.
void forget_surplus_receipts(const Partitions& partitions) {
  size_t bytes = 0;
  for (const auto& [id, partition] : partitions) bytes += partition->request_ids.receipts.bytes();
  if (bytes <= Receipts::kNodeBytesMax) return;
  const size_t share = Receipts::kNodeBytesMax / partitions.size(), surplus = bytes - Receipts::kNodeBytesMax;
  const auto excess_of = [share](const Receipts& kept) {
    return kept.bytes() - std::min(kept.bytes(), share);
  };
  size_t excess = 1;
  for (const auto& [id, partition] : partitions) excess += excess_of(partition->request_ids.receipts);
  for (const auto& [id, partition] : partitions) {
    Receipts& kept = partition->request_ids.receipts;
    kept.forget_oldest((excess_of(kept) * surplus + excess - 1) / excess);
  }
}
}  // namespace

void Upkeep::step() {
  if (node_.now.monotonic >= next_sweep_) sweep();
  if (node_.now.monotonic >= next_removal_) remove_expired();
  if (node_.now.monotonic >= next_index_walk_) walk_expiry_index();
  if (node_.now.monotonic >= next_eviction_) evict();
  if (node_.now.monotonic >= next_count_) count_items();
  if (node_.now.monotonic >= next_indexing_) index_conflicts();
  if (node_.now.monotonic >= scrub_.next_step()) scrub_.step();
}

void Upkeep::tick() {
  scrub_.tick();
  comparisons_.tick();
  work_.kept_replies.expire(node_.now.monotonic);
  if (knows_its_data()) expiry_surveys_.tick(wake_);
  if (next_indexing_ == Instant::never()) index_conflicts();
  spill_snapshots();
  if (node_.topology.feed_hours != 0) trim_changes();
  if (node_.now.monotonic >= next_survey_) survey();
}

// Looks for work in all partitions. A node with many partitions does so less often than it ticks, but at
// least as often as an idle node.
void Upkeep::survey() {
  constexpr Duration kPausePerPartition{400'000}, kPauseMax = Duration::millis(80);
  next_survey_ = node_.now.monotonic +
                 std::min(kPausePerPartition * static_cast<int64_t>(partitions_.size()), kPauseMax);
  look_for_sweeps();
  forget_surplus_receipts(partitions_);
  if (node_.topology.feed_hours == 0) trim_changes();  // The feed may have been on earlier.
  if (next_eviction_ == Instant::never()) evict();
  if (next_count_ == Instant::never()) count_items();
  if (next_removal_ == Instant::never()) remove_expired();
  if (next_index_walk_ == Instant::never()) walk_expiry_index();
}

void Upkeep::spill_snapshots() {
  if (!node_.topology.placement.by_slots || !knows_its_data() || !node_.store.has_reserve()) return;
  storage::Batch batch = held_.rows.snapshots().spill(node_.clears.spilled_from_bytes);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
}

// The largest index gives way to the size limit, so that a busy partition does not evict the entries of quiet
// ones. A full disk keeps only the open blocks, which suffice for readers that keep up.
void Upkeep::trim_changes() {
  if (!knows_its_data() || !node_.store.has_reserve()) return;
  const auto is_due = [&](const ChangeIndex& index) {
    const uint64_t kept_ms = std::max(node_.topology.feed_hours, index.is_lent() ? 1U : 0U) * kFeedHourMs;
    if (index.has_stored_blocks() && (node_.store.disk_full() || index.oldest_ms() == 0)) return true;
    // An older program may have indexed a fold without a time.
    return index.bytes() > 0 && index.oldest_ms() > 0 && index.oldest_ms() + kept_ms < node_.data_time_ms();
  };
  storage::Batch batch;
  size_t left = kTrimmedATick;
  uint64_t bytes = 0;
  for (const auto& [id, partition] : partitions_) {
    partition->changes.end_loan_if_due(node_.now.monotonic, node_.topology);
    for (; left > 0 && is_due(partition->changes); --left) partition->changes.trim(batch);
    bytes += partition->changes.bytes();
  }
  const auto size_of = [](const auto& one) { return one.second->changes.bytes(); };
  for (; left > 0 && bytes > node_.topology.feed_bytes_max; --left) {
    ChangeIndex& largest = std::ranges::max_element(partitions_, {}, size_of)->second->changes;
    bytes -= largest.bytes();
    largest.trim(batch);
    bytes += largest.bytes();
  }
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
}

// Finds the partitions that are deleting a large collection in steps, also if that began before a restart.
void Upkeep::look_for_sweeps() {
  if (sweeping_.empty()) sweep_pace_.rest(held_.rows.rows_written());
  for (const auto& [id, partition] : partitions_)
    if (partition->data().sweeping()) sweeping_.insert(id);
  if (!sweeping_.empty()) next_sweep_ = std::min(next_sweep_, node_.now.monotonic);
}

// Erases rows of deleted collections, and serves the partitions round robin. Erasures fill the memtable, so
// the speed of checkpoints limits all batches except those that keep pace with new rows (rule 104).
void Upkeep::sweep() {
  next_sweep_ = sweeping_.empty() ? Instant::never() : node_.now.monotonic + kSweepEvery;
  if (sweeping_.empty() || !knows_its_data() || !node_.store.has_reserve()) return;
  const size_t rows = node_.clears.rows_a_step;
  const bool is_limited = make_room_() && swept_in_checkpoint_ >= kSweptInCheckpointMax;
  size_t batches =
      std::max<size_t>(sweep_pace_.allowance(held_.rows.rows_written()) / rows, is_limited ? 0 : 1);
  if (sweep_pace_.is_behind()) batches *= 4;
  for (; batches > 0 && !sweeping_.empty() && knows_its_data() && node_.store.has_reserve(); --batches) {
    auto at = sweeping_.upper_bound(swept_);
    if (at == sweeping_.end()) at = sweeping_.begin();
    swept_ = *at;
    Partition& partition = *partitions_.at(swept_);
    if (const auto rest = partition.data().next_to_sweep();
        rest && !sweep_windows_.admit_step(node_.store, *rest)) {
      next_sweep_ = node_.now.monotonic + ScanWindows::kLookAgain;
      return;
    }
    if (partition.data().sweeping() && partition.sweep(rows)) swept_in_checkpoint_ += rows;
    if (!partition.data().sweeping()) sweeping_.erase(swept_);
    sweep_pace_.spend(rows);
  }
}

// Runs one step of removing expired data. If nothing was due, the next tick checks again. The next step is
// timed from when this step was due, so that timer delays of up to a millisecond do not add up.
void Upkeep::remove_expired() {
  const Instant now = node_.now.monotonic,
                due = std::min(std::exchange(next_removal_, Instant::never()), now);
  const bool may_run = knows_its_data() && held_.half_merged.empty();
  const bool removed = may_run && node_.store.has_reserve() && removals_.step(wake_);
  work_.load.is_expiry_behind = may_run && removals_.is_behind() && !node_.store.disk_full();
  if (!may_run || !node_.store.has_reserve()) return;
  const bool all_whole = held_.half_merged.empty();  // A large removal is merged in steps, too.
  const bool dropped = all_whole && removals_.drop_baselines();
  const bool stripped = all_whole && node_.store.has_reserve() && removals_.strip_retired();
  const bool has_fence_work = all_whole && fence_removals_.step(wake_);
  const bool has_bounded = all_whole && fence_bounds_.step(wake_);
  if (removed || dropped || stripped || has_fence_work || has_bounded)
    next_removal_ = std::max(due + Removals::kEvery, now + Removals::kPauseMin);
}

void Upkeep::walk_expiry_index() {
  const bool may_run = knows_its_data() && held_.half_merged.empty() && node_.store.has_reserve();
  next_index_walk_ =
      may_run && stale_deadlines_.step() ? node_.now.monotonic + Removals::kEvery : Instant::never();
}

// A step visits all partitions, so steps follow each other quickly only while an old excess is being removed.
void Upkeep::evict() {
  next_eviction_ = Instant::never();
  if (!knows_its_data()) return;
  size_t unearned = work_.load.waiting > 0 ? kEvictedBesideClients : kEvictedAStep;
  evictor_.step(unearned);
  if (unearned == 0) next_eviction_ = node_.now.monotonic + Removals::kEvery;
}

// Builds the conflict indexes, a few partitions at a time. A partition with a complete index costs one check.
// A busy node takes one step in each period of its LoopLoad.
void Upkeep::index_conflicts() {
  indexing_ = false;
  next_indexing_ = Instant::never();
  if (!knows_its_data() || !node_.store.has_room() || !held_.half_merged.empty()) return;
  size_t looked_at = 0;
  auto at = partitions_.lower_bound(indexed_);
  for (size_t i = 0; i < std::min(kIndexLooksAStep, partitions_.size()) && looked_at < kIndexedAStep; ++i) {
    if (at == partitions_.end()) at = partitions_.begin();
    if (const auto rest = at->second->conflicts.next_rows();
        rest && !index_windows_.admit_step(node_.store, *rest)) {
      indexing_ = true;
      indexed_ = at->first;
      next_indexing_ = node_.now.monotonic + ScanWindows::kLookAgain;
      return;
    }
    if (!at->second->conflicts.is_built(node_.own.start))
      looked_at += at->second->index_conflicts(kIndexedAStep - looked_at);
    const bool whole = at->second->conflicts.whole();
    indexing_ = indexing_ || !whole;
    indexed_ = PartitionId{static_cast<uint16_t>(raw(at->first) + (whole ? 1 : 0))};
    if (whole) ++at;
  }
  if (!indexing_) return;
  index_load_.measure(node_.now.monotonic, node_.host.idle_time());
  next_indexing_ = node_.now.monotonic + (index_load_.is_busy() ? LoopLoad::kPeriod : kIndexEvery);
}

// Counts the items of large collections, round robin by partition. A damaged row that the count finds is left
// to the scrub, because no client has asked for that row.
void Upkeep::count_items() {
  next_count_ = Instant::never();
  if (!knows_its_data()) return;
  size_t work = 0;
  auto at = partitions_.upper_bound(counted_);
  for (size_t left = partitions_.size(); left > 0 && work < kCountedAStep; --left, ++at) {
    if (at == partitions_.end()) at = partitions_.begin();
    Partition& partition = *at->second;
    while (work < kCountedAStep && partition.data().counting()) {
      if (const auto rest = partition.data().next_to_count();
          rest && !count_windows_.admit_step(node_.store, *rest)) {
        next_count_ = node_.now.monotonic + ScanWindows::kLookAgain;
        return;
      }
      work +=
          partition.data().count_on(kCountedAStep - work, [&] { return held_.damaged.erase(at->first) > 0; });
      partition.note_changed();
      counted_ = at->first;
    }
  }
  if (work >= kCountedAStep) next_count_ = node_.now.monotonic + kCountEvery;
}

void Upkeep::forget_old_ids(storage::Batch& batch) {
  size_t left = kForgetASecond;
  for (const auto& [id, partition] : partitions_)
    left -= partition->request_ids.forget_old(node_.now.monotonic, partition->stamp(), left, batch);
}

// Above a million request ids, the partition with the most drops its oldest ids faster than new ids arrive.
void Upkeep::forget_surplus_ids() {
  const auto count_of = [](const auto& one) { return one.second->request_ids.count(); };
  while (work_.load.ids > RequestIds::kCountMax && !node_.own.joining && node_.store.has_reserve()) {
    storage::Batch batch;
    const uint64_t surplus = work_.load.ids - RequestIds::kCountMax;
    RequestIds& most = std::ranges::max_element(partitions_, {}, count_of)->second->request_ids;
    if (most.forget_oldest(std::min<uint64_t>(surplus, kForgetAtOnce), batch) == 0) return;
    journal_.commit_from_reserve(std::move(batch));
  }
}

}  // namespace atolldb::region
