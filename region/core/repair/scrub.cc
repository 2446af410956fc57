#include "region/core/repair/scrub.h"

#include <algorithm>
#include <numeric>
#include <string>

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

// The scrub reads rows that nobody else uses, so they are often not in memory. Returns true while it has to
// wait.
bool read_next_step_ahead(const storage::Store& store, const Partition& partition) {
  return store.read_ahead({{{partition.data().digests().next_to_check(), crdt::partition_end(partition.id)}},
                           Scrub::kRowsAStep,
                           Scrub::kBytesAStep});
}

// The end of a partition can cut a step short, and the pause shrinks with the step.
Duration pause_after(const crdt::LeafDigests::Checked& step) {
  const uint64_t percent =
      std::max<uint64_t>(100 * step.rows / Scrub::kRowsAStep, 100 * step.bytes / Scrub::kBytesAStep);
  return Duration{Scrub::kBusyPause.ns * static_cast<int64_t>(std::min<uint64_t>(percent, 100)) / 100};
}

std::string place_of_leaf(const LeafName& leaf) {
  return "partition=" + std::to_string(raw(leaf.first)) + " leaf=" + std::to_string(leaf.second);
}
}  // namespace

void Scrub::tick() {
  if (node_.own.joining || !held_.damaged.empty() || partitions_.empty()) return;
  std::erase_if(searches_, [this](const auto& one) { return !held_.missing.contains(one.first); });
  if (!held_.missing.empty() && node_.now.monotonic >= answer_by_ + node_.peers.delay(node_.now, asked_of_))
    ask();
  if (!at_) {
    stored_at_round_ = std::min(stored_at_round_, node_.store.usage().map_bytes);  // after a compaction
    is_round_ = node_.now.monotonic >= next_ || has_grown();
    if (is_round_) {
      next_ = node_.now.monotonic + kEvery;
      stored_at_round_ = node_.store.usage().map_bytes;
    }
    at_ = is_round_ ? partitions_.begin()->first : held_.old_baselines.take_overflowed();
    if (!at_) return;
  }
  const auto at = partitions_.find(*at_);
  // A cache cannot evict before its size is known.
  const bool measures = !at->second->data().database_bytes(0);
  const size_t haste = measures && node_.topology.cache_databases() != 0 ? 16 : 1;
  if ((haste == 1 && should_yield()) || read_next_step_ahead(node_.store, *at->second)) return;
  const crdt::LeafDigests::Checked checked =
      at->second->data().check(haste * kRowsAStep, haste * kBytesAStep);
  if (checked.all && measures) at->second->note_changed();
  held_.damaged.erase(*at_);  // No request has read the corrupt rows, so they only count as missing.
  work_.counted.rows_checked += checked.rows;
  note_missing(node_, held_, *at_, checked.differing);
  measure(*at_, checked);
  pause_ = {node_.now.monotonic, node_.now.monotonic + pause_after(checked), node_.host.idle_time()};
  const auto next = checked.all ? std::next(at) : at;
  if (next == partitions_.end() || (checked.all && !is_round_)) return at_.reset();
  at_ = next->first;
  read_next_step_ahead(node_.store, *next->second);
}

// A node is busy if its event loop has worked for more than a third of the pause. The search for old
// baselines never yields, because it has to keep up with the writes.
bool Scrub::should_yield() const {
  const bool measures_idle_time = pause_.idle_before != Duration{};
  return is_round_ && measures_idle_time && node_.now.monotonic < pause_.ends &&
         (node_.host.idle_time() - pause_.idle_before) * 3 < (node_.now.monotonic - pause_.began) * 2;
}

// Returns whether the measured sizes are outdated. Without slots, all partitions grow alike.
bool Scrub::has_grown() const {
  constexpr uint64_t kGrowthBytesMin = 256U << 20;
  return node_.topology.placement.by_slots &&
         node_.store.usage().map_bytes > stored_at_round_ + std::max(stored_at_round_ / 4, kGrowthBytesMin);
}

// A large partition takes hours, so its size is raised meanwhile. Each unread leaf then counts like the
// smallest leaf so far, because a large collection says nothing about the other leaves.
void Scrub::measure(PartitionId partition, const crdt::LeafDigests::Checked& step) {
  constexpr uint32_t kSampledLeavesMin = 4;
  leaf_bytes_[step.leaf] += step.bytes;
  HeldRows::Size size{std::reduce(leaf_bytes_.begin(), leaf_bytes_.end()), std::ranges::max(leaf_bytes_)};
  if (step.all) {
    leaf_bytes_ = {};
    held_.sizes.erase(partition);
  } else if (step.leaf >= kSampledLeavesMin) {
    size.bytes += *std::min_element(leaf_bytes_.begin(), leaf_bytes_.begin() + step.leaf) *
                  (kTreeLeaves - 1 - step.leaf);
  }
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
  partition.note_changed();
  partition.changes.note_repair(node_.data_time_ms());
  partition.conflicts.begin_again(crdt::Leaves().set(leaf.second), batch);
  if (!batch.empty()) journal_.commit(std::move(batch));
  held_.missing.erase(leaf);
  searches_.erase(leaf);
  ++work_.counted.leaves_mended;
}

void Scrub::on_ask(NodeNumber from, const AskLeaf& m, const Partition& partition) const {
  if (node_.own.joining || m.leaf >= kTreeLeaves || held_.damaged.contains(m.partition)) return;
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
