#include "region/core/fence_bounds.h"

#include <algorithm>
#include <bit>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr size_t kFenceEntriesAStep = 64, kEntriesOfErasedRange = 16;
constexpr Duration kSurveyBoundsEvery = Duration::millis(500);
// While all nodes are up, a horizon gets this much time to pass the fences of a burst of deletes.
constexpr Duration kHorizonAwaitedFor = Duration::seconds(30);
constexpr uint64_t kFenceShareDivisor = 2, kSharesOfBurst = 4;
// One event erases a range, so a range holds about this much of a partition.
constexpr uint64_t kErasedRangeBytes = 256U << 10;
constexpr int kRangeBitsMin = 4, kRangeBitsMax = 24;
}  // namespace

bool has_too_many_fences(const NodeState& node, FenceIndex::Scope scope) {
  const uint64_t share = node.topology.cache_share(scope.second);
  return share > 0 && node.held.fences.tally(scope.first, scope.second).bytes > share / kFenceShareDivisor;
}

bool FenceBounds::needs_range(Scope scope, Progress& progress) const {
  const uint64_t share = node_.topology.cache_share(scope.second);
  const uint64_t bytes = held_.fences.tally(scope.first, scope.second).bytes;
  const Instant now = node_.now.monotonic;
  // A range would also take the keys that the cache has promised to spare.
  if (!has_too_many_fences(node_, scope) || node_.topology.spares_keys_without_ttl(scope.second) ||
      canary("fences_fill_disk")) {
    progress.over_since = Instant::never();
    return false;
  }
  progress.over_since = std::min(progress.over_since, now);
  const auto is_down = [](const auto& peer) { return !peer.second.up; };
  return now - progress.over_since >= kHorizonAwaitedFor || bytes / kSharesOfBurst > share ||
         std::ranges::any_of(node_.peers.all(), is_down);
}

// The erasure of a range also passes the keys of the partition's other databases.
uint8_t FenceBounds::shift_of_ranges(const crdt::Replica& data) const {
  uint64_t bytes = 0;
  for (uint8_t database = 0; database < kDatabases; ++database)
    bytes += data.database_bytes(database).value_or(node_.topology.cache_share(database));
  const auto bits_of = [](uint64_t number) { return static_cast<int>(std::bit_width(number)); };
  const int bits = std::clamp(bits_of(bytes / kErasedRangeBytes), kRangeBitsMin, kRangeBitsMax);
  return static_cast<uint8_t>(64 - bits_of(node_.topology.placement.partitions - 1) - bits);
}

void FenceBounds::survey() {
  next_survey_ = node_.now.monotonic + kSurveyBoundsEvery;
  std::erase_if(progress_, [this](const auto& one) { return !held_.fences.scopes().contains(one.first); });
  for (const auto& [scope, tally] : held_.fences.scopes())
    if (tally.keys > 0 && partitions_.contains(scope.first)) due_.insert(scope);
}

// Erases the entry if its fences have gone without a merge, or the entry's range if the fences take too much
// space. Returns whether it has erased anything.
bool FenceBounds::visit_next_entry(Scope scope, const Wake& wake) {
  Partition& partition = *partitions_.at(scope.first);
  Progress& progress = progress_[scope];
  const bool is_over = needs_range(scope, progress);
  const Bytes first = FenceIndex::name_before(scope, 0);
  std::vector<FenceIndex::Entry> entries = held_.fences.read(scope, std::max(progress.cursor, first), 1);
  if (entries.empty()) entries = held_.fences.read(scope, first, 1);
  if (entries.empty()) {
    held_.fences.read(scope, {}, 1);  // A repair can leave a tally without entries, which this resets.
    return false;
  }
  const FenceIndex::Entry& entry = entries.front();
  progress.cursor = entry.name;
  const bool is_stale =
      crdt::stored_row(partition.rows(), entry.prefix, crdt::fence_row()).key_fences.empty();
  if (!held_.damaged.empty()) return false;
  if (is_stale) {
    storage::Batch batch;
    held_.fences.note(entry.prefix, entry.at_s, 0);
    held_.fences.drain(batch);
    journal_.commit_from_reserve(std::move(batch));
    return true;
  }
  Coordinator* coordinator = partition.coordinator();
  if (!is_over || coordinator == nullptr || !coordinator->active() || coordinator->deposed() ||
      !node_.region_serves() || partition.staging.is_merging() || !coordinator->term().has_few_uncommitted(2))
    return false;
  const std::optional<Key> key = crdt::find_key(partition.rows(), entry.prefix);
  if (!key || !crdt::is_in_ranges(*key)) return false;
  const uint8_t shift = shift_of_ranges(partition.data());
  const bool has_erased = coordinator->fence_range(*key, shift);
  wake(partition);
  if (has_erased) {
    const uint64_t hash = partition.data().place_of(*key).hash;
    progress.cursor = FenceIndex::name_before(scope, crdt::HashRange::around(hash, shift, 0).last());
  }
  return has_erased;
}

bool FenceBounds::step(const Wake& wake) {
  if (node_.now.monotonic >= next_survey_) survey();
  for (size_t work = 0; work < kFenceEntriesAStep && !due_.empty() && node_.store.has_reserve(); ++work) {
    auto scope = due_.upper_bound(last_);
    if (scope == due_.end()) scope = due_.begin();
    last_ = *scope;
    const uint64_t ranges = partitions_.at(last_.first)->data().ranges_merged();
    if (!visit_next_entry(last_, wake)) due_.erase(scope);
    if (partitions_.at(last_.first)->data().ranges_merged() != ranges) work += kEntriesOfErasedRange;
  }
  return !due_.empty();
}

}  // namespace atolldb::region
