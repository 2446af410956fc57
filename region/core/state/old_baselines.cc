#include "region/core/state/old_baselines.h"

#include <algorithm>
#include <iterator>
#include <unordered_set>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/rows/row_key.h"

namespace atolldb::region {

void OldBaselines::note(BytesView row_key, uint64_t which) {
  const PartitionId partition = crdt::partition_of(row_key);
  if (size_ == kMax) {
    overflowed_.insert(partition);
    return;
  }
  ++size_;
  OfPartition& there = partitions_[partition];
  (canary("baseline_dropped_early") ? there.free : there.noted).push_back({Bytes(row_key), which});
}

std::vector<PartitionId> OldBaselines::partitions() const {
  std::vector<PartitionId> out;
  out.reserve(partitions_.size());
  for (const auto& [partition, there] : partitions_) out.push_back(partition);
  return out;
}

void OldBaselines::gather(PartitionId partition, const crdt::DotSet& clock) {
  const auto at = partitions_.find(partition);
  if (at == partitions_.end()) return;
  // A reset of the partition can lose uncommitted updates, which no horizon will ever cover.
  if (!clock.covers(at->second.seen)) {
    at->second.noted.insert_range(at->second.noted.begin(), std::exchange(at->second.gathered, {}));
    at->second.seen = {};
  }
  if (!at->second.gathered.empty() || at->second.noted.empty()) return;
  // Only a row's latest note counts. Each note of a busy queue's delete mark would otherwise renew itself.
  const std::vector<One> noted = std::exchange(at->second.noted, {});
  std::unordered_set<BytesView> rows(noted.size());
  std::copy_if(noted.rbegin(), noted.rend(), std::back_inserter(at->second.gathered),
               [&rows](const One& one) { return rows.insert(one.row_key).second; });
  std::ranges::reverse(at->second.gathered);
  size_ -= noted.size() - rows.size();
  at->second.seen = clock;
}

bool OldBaselines::note_horizon(PartitionId partition, const crdt::DotSet& seen, const crdt::DotSet& issued,
                                const crdt::DotSet& clock) {
  if (!clock.covers(issued) && !canary("horizon_not_awaited")) return false;
  const auto at = partitions_.find(partition);
  if (at == partitions_.end() || !seen.covers(at->second.seen) || canary("baselines_stay")) return true;
  auto& [noted, gathered, free, deleted_by] = at->second;
  std::ranges::move(gathered, std::back_inserter(free));
  gathered.clear();
  deleted_by = {};
  return true;
}

std::vector<OldBaselines::One> OldBaselines::take(PartitionId partition, size_t rows_max) {
  const auto at = partitions_.find(partition);
  if (at == partitions_.end()) return {};
  auto& [noted, gathered, free, deleted_by] = at->second;
  const auto first = free.end() - static_cast<ptrdiff_t>(std::min(rows_max, free.size()));
  std::vector<One> out(std::make_move_iterator(first), std::make_move_iterator(free.end()));
  free.erase(first, free.end());
  size_ -= out.size();
  if (noted.empty() && gathered.empty() && free.empty()) partitions_.erase(at);
  return out;
}

std::optional<PartitionId> OldBaselines::take_overflowed() {
  if (size_ > kMax / 2 || overflowed_.empty()) return std::nullopt;
  const PartitionId partition = overflowed_.extract(overflowed_.begin()).value();
  if (const auto at = partitions_.find(partition); at != partitions_.end()) {
    auto& [noted, gathered, free, deleted_by] = at->second;
    size_ -= noted.size() + gathered.size();
    noted.clear();
    gathered.clear();
    if (free.empty()) partitions_.erase(at);
  }
  return partition;
}

}  // namespace atolldb::region
