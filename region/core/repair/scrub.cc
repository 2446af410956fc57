#include "region/core/repair/scrub.h"

#include <algorithm>
#include <string>
#include <tuple>

#include "crdt/base/int128.h"

namespace atolldb::region {

namespace {
// Returns the partition's other replicas in all regions, with those of this region first.
std::vector<NodeNumber> other_holders(const NodeState& node, PartitionId partition) {
  std::vector<NodeNumber> out;
  const auto add = [&](RegionId region) {
    for (const NodeNumber other : node.rings.replicas(region, partition))
      if (other != node.self) out.push_back(other);
  };
  add(node.region);
  for (const topology::Region& region : node.topology.regions)
    if (region.id != node.region) add(region.id);
  return out;
}

// Returns the other replicas that are up.
std::vector<NodeNumber> others(const NodeState& node, PartitionId partition) {
  std::vector<NodeNumber> out = other_holders(node, partition);
  std::erase_if(out, [&](NodeNumber other) { return !node.peers.up(other); });
  return out;
}

crdt::RowRange unchecked_rows(const Partition& partition) {
  return {partition.data().digests().next_to_check(), crdt::partition_end(partition.id)};
}

bool lacks_counts(const Partition& partition) {
  return !partition.data().database_bytes(0) || !partition.data().digests().keys(0);
}

Duration idle_pause(const crdt::LeafDigests::Checked& step) {
  constexpr Duration kPauseMin = Duration::millis(1);
  const auto nanos = static_cast<int64_t>(step.bytes) * (Duration::seconds(1).ns / Scrub::kBytesASecond);
  return std::max(Duration{nanos}, kPauseMin);
}

std::string place_of_leaf(const LeafName& leaf) {
  return "partition=" + std::to_string(raw(leaf.first)) + " leaf=" + std::to_string(leaf.second);
}
}  // namespace

void Scrub::tick() {
  if (!may_run()) return;
  const Instant now = node_.now.monotonic;
  std::erase_if(searches_, [this](const auto& one) { return !held_.missing.contains(one.first); });
  if (!held_.missing.empty() && now >= answer_by_ + node_.peers.delay(node_.now, asked_of_)) ask();
  if (now >= next_plan_) plan();
  if (due_.empty())
    if (const std::optional<PartitionId> overflowed = held_.old_baselines.take_overflowed()) {
      make_due(*overflowed);
      duties_[*overflowed].is_searching = true;
      due_.push_back(*overflowed);
    }
  if (!due_.empty() && next_step_ == Instant::never()) next_step_ = now;
  if (now >= next_step_) step();
}

void Scrub::make_due(PartitionId partition) {
  Duty& duty = duties_[partition];
  duty.due = node_.now.monotonic;
  duty.is_whole = false;
}

// Orders the partitions that are due: those that others wait for, then a begun one, and then the oldest.
void Scrub::plan() {
  constexpr Duration kPlanEvery = Duration::seconds(1);
  next_plan_ = node_.now.monotonic + kPlanEvery;
  const uint64_t stored = node_.store.usage().map_bytes;
  stored_at_round_ = std::min(stored_at_round_, stored);  // A compaction shrinks the store.
  if (due_.empty() && has_grown()) {
    stored_at_round_ = stored;
    for (const auto& [id, partition] : partitions_) make_due(id);
  }
  std::vector<std::tuple<bool, bool, uint64_t, PartitionId>> order;
  for (const auto& [id, partition] : partitions_) {
    const Duty& duty = duties_[id];
    const crdt::LeafDigests& digests = partition->data().digests();
    const bool is_awaited = duty.is_searching || lacks_counts(*partition);
    // A time in the future stems from a wrong clock.
    const uint64_t checked_ms = digests.checked_ms() <= node_.data_time_ms() ? digests.checked_ms() : 0;
    if (is_awaited || digests.has_begun_check() || node_.now.monotonic >= duty.due)
      order.emplace_back(!is_awaited, !digests.has_begun_check(), checked_ms, id);
  }
  std::ranges::sort(order, std::greater());
  due_.clear();
  for (const auto& one : order) due_.push_back(std::get<PartitionId>(one));
  if (due_.empty()) unsaved_since_.reset();
}

// A long sync needs the disk more urgently, and verifies the rows that it sends.
bool Scrub::is_busy() const {
  constexpr Duration kAfterSync = Duration::seconds(2);
  return load_.is_busy() || node_.now.monotonic < work_.counted.last_full_chunk + kAfterSync;
}

void Scrub::step() {
  const Instant now = node_.now.monotonic;
  next_step_ = Instant::never();
  while (!due_.empty() && !partitions_.contains(due_.back())) due_.pop_back();
  if (!may_run() || due_.empty()) return;
  load_.measure(now, node_.host.idle_time());
  Partition& partition = *partitions_.at(due_.back());
  if (is_busy() && now < busy_until_)
    next_step_ = std::min(busy_until_, now + LoopLoad::kPeriod);
  else if (!windows_.admit_step(node_.store, unchecked_rows(partition)))
    next_step_ = now + ScanWindows::kLookAgain;
  else
    check(partition);
}

void Scrub::check(Partition& partition) {
  const Instant now = node_.now.monotonic;
  crdt::LeafDigests& digests = partition.data().digests();
  Duty& duty = duties_[partition.id];
  if (!digests.has_begun_check()) duty.is_whole = true;
  const bool has_state = digests.has_begun_check() || lacks_counts(partition);
  const crdt::LeafDigests::Checked checked = partition.data().check(kRowsAStep, kBytesAStep);
  if (checked.rows > 0 || has_state) partition.note_changed();
  held_.damaged.erase(partition.id);  // No request has read the corrupt rows, so they only count as missing.
  work_.counted.rows_checked += checked.rows;
  note_missing(node_, held_, partition.id, checked.differing);
  measure(partition.id, checked);
  busy_until_ = now + busy_pause(partition, checked);
  if (checked.all) {
    // A restart forgets the missing leaves, so their partition has to be checked first then.
    const auto missing = held_.missing.lower_bound({partition.id, 0});
    const bool is_sound = missing == held_.missing.end() || missing->first.first != partition.id;
    digests.note_checked(is_sound ? node_.data_time_ms() : 0);
    if (duty.is_whole) duty = {now + kEvery};
    windows_.end_scan(crdt::partition_end(partition.id));
    due_.pop_back();
  }
  if (checked.rows > 0) save_progress();
  if (due_.empty()) return;
  next_step_ = now + idle_pause(checked);
  if (const auto next = partitions_.find(due_.back()); next != partitions_.end())
    windows_.ask_early(node_.store, unchecked_rows(*next->second));
}

// A cache cannot evict before its size is known, and DBSIZE is slow without the key counts. The search for
// old baselines has to keep up with the writes.
Duration Scrub::busy_pause(const Partition& partition, const crdt::LeafDigests::Checked& step) const {
  if (!partition.data().database_bytes(0) && node_.topology.cache_databases() != 0) return {};
  const int64_t haste = lacks_counts(partition) ? 16 : duties_.at(partition.id).is_searching ? 5 : 1;
  // The end of a partition can cut a step short, and the pause shrinks with the step.
  const uint64_t percent = std::max<uint64_t>(100 * step.rows / kRowsAStep, 100 * step.bytes / kBytesAStep);
  const int64_t usual_ns =
      kBusyPause.ns * static_cast<int64_t>(std::min<uint64_t>(percent, 100)) / 100 / haste;
  const Uint128 share_ns = Uint128{step.bytes} * static_cast<uint64_t>(kBusyRound.ns) /
                           std::max<uint64_t>(node_.store.usage().map_bytes, 1);
  return Duration{static_cast<int64_t>(std::min(share_ns, Uint128{static_cast<uint64_t>(usual_ns)}))};
}

// An idle node writes no checkpoints by itself, so each restart would lose the scrub's progress.
void Scrub::save_progress() {
  const Instant now = node_.now.monotonic;
  if (!unsaved_since_) unsaved_since_ = now;
  if (now - *unsaved_since_ < (is_busy() ? kBusySaveEvery : kSaveEvery) || !node_.store.has_room()) return;
  unsaved_since_ = now;
  journal_.store.want_checkpoint();
}

// Returns whether the measured sizes are outdated. Without slots, all partitions grow alike.
bool Scrub::has_grown() const {
  constexpr uint64_t kGrowthBytesMin = 256U << 20;
  return node_.topology.placement.by_slots &&
         node_.store.usage().map_bytes > stored_at_round_ + std::max(stored_at_round_ / 4, kGrowthBytesMin);
}

// A large partition takes hours, so its size is raised meanwhile.
void Scrub::measure(PartitionId partition, const crdt::LeafDigests::Checked& step) {
  const HeldRows::Size size{step.all ? step.so_far.all() : step.so_far.estimate(),
                            step.so_far.largest_leaf()};
  if (step.all) held_.sizes.erase(partition);
  if (size.bytes < HeldRows::Size::kListedBytesMin) return;
  HeldRows::Size& listed = held_.sizes[partition];
  listed = {std::max(listed.bytes, size.bytes), std::max(listed.largest_leaf_bytes, size.largest_leaf_bytes)};
}

// Requests the rows of the next leaf with missing rows. Each attempt asks another replica, because writes in
// flight may keep two replicas different, or both replicas may lack the same rows.
void Scrub::ask() {
  const Instant now = node_.now.monotonic;
  const auto is_due = [&](const auto& one) { return one.second.next <= now; };
  auto next = std::find_if(held_.missing.upper_bound(asked_for_), held_.missing.end(), is_due);
  if (next == held_.missing.end()) next = std::find_if(held_.missing.begin(), held_.missing.end(), is_due);
  if (next == held_.missing.end()) return;
  auto& [leaf, missing] = *next;
  asked_for_ = leaf;
  if (storage::Batch batch; node_.store.has_room()) {  // A restart would forget that the leaf is missing.
    held_.rows.kept().forget_clocks(leaf.first, batch);
    if (!batch.empty()) journal_.commit(std::move(batch));
  }
  const auto partition = partitions_.find(leaf.first);
  if (partition != partitions_.end() &&
      is_exhausted(find_or_begin_search(leaf, *partition->second), leaf, *partition->second)) {
    missing.next = now + kAskEvery;
    return recount(asked_for_, *partition->second);
  }
  const std::vector<NodeNumber> who = others(node_, leaf.first);
  if (who.empty()) return;
  const uint32_t rounds = missing.asks / static_cast<uint32_t>(who.size());
  const int64_t factor = rounds < kRounds ? 1 : int64_t{1} << std::min(rounds - kRounds + 1, 9u);
  missing.next = now + std::min(kAskEvery * factor, kAskPauseMax);
  asked_of_ = who[missing.asks++ % who.size()];
  work_.out.send(asked_of_, AskLeaf{leaf.first, leaf.second});
  answer_by_ = now + kAskEvery;
}

Scrub::Search& Scrub::find_or_begin_search(const LeafName& leaf, const Partition& partition) {
  return searches_
      .try_emplace(leaf, Search{node_.now.monotonic, partition.data().digests().leaf(leaf.second)})
      .first->second;
}

bool Scrub::is_exhausted(const Search& search, const LeafName& leaf, const Partition& partition) const {
  const std::vector<NodeNumber> holders = other_holders(node_, leaf.first);
  if (holders.empty())
    return search.digest != partition.data().digests().leaf(leaf.second) ||
           node_.now.monotonic - search.began >= kReportAlone;
  return std::ranges::all_of(holders, [&](NodeNumber holder) { return search.in_vain.contains(holder); });
}

void Scrub::recount(const LeafName& leaf, Partition& partition) {
  if (!node_.store.has_room() || partition.data().is_half_merged()) return;
  // The leaf is read first, because a new digest would not repair a row that is unreadable.
  partition.data().leaf_rows(leaf.second, kLeafBytesMax);
  if (held_.damaged.erase(leaf.first) > 0) {
    // The holders are asked again, because this replica serves no sync until kRounds rounds have failed.
    searches_.at(leaf).in_vain.clear();
    return;
  }
  partition.data().recount(leaf.second);
  end_search(leaf, partition);
  node_.note(LogLevel::error,
             "no replica has other rows: the digest was computed again, and rows that all replicas had lost "
             "stay lost " +
                 place_of_leaf(leaf));
}

void Scrub::end_search(const LeafName& leaf, Partition& partition) {
  storage::Batch batch;
  held_.rows.drain(batch);
  held_.rows.kept().forget_clocks(partition.id, batch);
  partition.note_changed();
  partition.changes.note_repair(node_.data_time_ms());
  partition.conflicts.begin_again(crdt::Leaves().set(leaf.second), batch);
  if (!batch.empty()) journal_.commit(std::move(batch));
  held_.missing.erase(leaf);
  searches_.erase(leaf);
  ++work_.counted.leaves_mended;
}

void Scrub::on_ask(NodeNumber from, const AskLeaf& m, const Partition& partition) const {
  if (m.leaf >= kTreeLeaves || held_.damaged.contains(m.partition)) return;
  const auto rows = partition.data().leaf_rows(m.leaf, kLeafBytesMax);
  const bool damaged = held_.damaged.erase(m.partition) > 0;
  if (!rows) return;
  Leaf leaf{m.partition, m.leaf, rows->clock, rows->whole && !damaged, {}};
  for (const auto& [key, row] : rows->rows) leaf.rows.emplace_back(key, row);
  work_.out.send(from, leaf);
}

void Scrub::on_leaf(NodeNumber from, const Leaf& m, Partition& partition) {
  answer_by_ = Instant{INT64_MIN};
  const LeafName leaf{m.partition, m.leaf};
  if (!held_.missing.contains(leaf) || held_.damaged.contains(m.partition) || !node_.store.has_room()) return;
  if (partition.data().is_half_merged()) return;  // The scrub requests the leaf again later.
  const bool mended = partition.data().repair_leaf(m.leaf, m.clock, m.whole, m.rows);
  const bool in_vain = !mended && !partition.data().may_lack(m.clock, m.rows);
  held_.damaged.erase(m.partition);
  if (mended) {
    end_search(leaf, partition);
    return node_.note(LogLevel::info, "rows that were missing are here again " + place_of_leaf(leaf));
  }
  if (in_vain)
    find_or_begin_search(leaf, partition).in_vain.insert(from);
  else
    find_or_begin_search(leaf, partition).in_vain.erase(from);
}

void note_missing(const NodeState& node, HeldRows& held, PartitionId partition,
                  const std::vector<uint32_t>& leaves) {
  for (const uint32_t leaf : leaves)
    if (held.missing.try_emplace({partition, leaf}).second)
      node.note(LogLevel::error, "rows are damaged, missing, or older than what was written " +
                                     place_of_leaf({partition, leaf}));
}

bool is_being_mended(const NodeState& node, PartitionId partition) {
  const auto first = node.held.missing.lower_bound({partition, 0}),
             last = node.held.missing.upper_bound({partition, kTreeLeaves});
  if (first == last) return false;
  const size_t enough = Scrub::kRounds * others(node, partition).size();
  return std::any_of(first, last, [&](const auto& one) { return one.second.asks < enough; });
}

}  // namespace atolldb::region
