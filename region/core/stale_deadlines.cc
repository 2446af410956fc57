#include "region/core/stale_deadlines.h"

#include <algorithm>
#include <bit>
#include <utility>
#include <vector>

#include "crdt/base/canary.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/key_state.h"
#include "region/core/state/cleanup_pace.h"
#include "region/core/state/prefetch.h"

namespace atolldb::region {

namespace {
// Entries that are due within this time are left to Removals, and to the readers of expiry events.
constexpr uint64_t kDueSoonMs = 10'000;
constexpr size_t kUnearnedLooks = 8, kUnearnedLooksBesideWrites = 1;
constexpr size_t kLooksOfStepMax = 1'024, kLooksOfPortion = 32;
// Stale entries lie together, so each that is found pays for further looks.
constexpr size_t kLooksOfStaleEntry = 3;

// Returns a round time in the later half of the wait for `at_ms`, which neighbouring entries share.
uint64_t rounded_down(uint64_t at_ms, uint64_t now_ms) {
  return at_ms - at_ms % std::bit_floor((at_ms - now_ms) / 2);
}
}  // namespace

// Returns the time of the entry that has to replace this entry, which may be the same time. Returns nothing
// if the key needs no entry.
std::optional<uint64_t> StaleDeadlines::time_needed(const DeadlineIndex::Due& entry) {
  const auto found = partitions_.find(crdt::partition_of(entry.prefix));
  if (!held_.rows.has_any(entry.prefix) || canary("live_deadline_is_erased")) return std::nullopt;
  const std::optional<Key> key = crdt::find_key(held_.rows, entry.prefix);
  if (!key || found == partitions_.end()) return entry.at_ms;
  Partition& partition = *found->second;
  partition.tell_time();
  const crdt::Replica& data = partition.data();
  const crdt::KeyState state(data, *key, crdt::KeyState::to_describe);
  if (state.deadline() == entry.at_ms || entry.at_ms <= data.time() + kDueSoonMs) return entry.at_ms;
  // The exact time of a collection needs a walk over its items. An early entry is always safe.
  if (state.has_item_rows() && state.type() != crdt::Type::string)
    return rounded_down(entry.at_ms, data.time());
  const crdt::Expired expired = crdt::remove_expired(data, *key, {{}, 1});
  if (expired.has_marked_layers) return entry.at_ms;
  if (expired.delta) {
    // An emptied collection has left its timer, which the first region's coordinator removes like an expired
    // key.
    const bool removes = partition.coordinator() != nullptr && state.type() == crdt::Type::none &&
                         raw(topology::position_in_file(node_.topology, node_.region)) == 0;
    return removes ? data.time() + 1 : entry.at_ms;
  }
  // A concurrent delete can take an extension away, and the value's own expiry time then needs its entry.
  uint64_t next_ms = expired.next_ms;
  for (const crdt::Row string = state.stored_string(); const crdt::Live& value : string.live)
    if (value.keeps_ttl() && value.until_ms > data.time()) next_ms = std::min(next_ms, value.until_ms);
  if (next_ms == crdt::kNever) return std::nullopt;
  return next_ms > data.time() + kDueSoonMs ? next_ms : entry.at_ms;
}

// Lets other threads fetch the keys that are not in memory. The walk waits for them only once.
bool StaleDeadlines::awaits_rows(const std::vector<DeadlineIndex::Due>& entries) {
  if (std::exchange(is_fetching_, false)) return false;
  for (const DeadlineIndex::Due& entry : entries) {
    const Bytes header = crdt::row_key(entry.prefix, crdt::header_row());
    if (const auto row = crdt::parse_row_key(header);
        row && prefetch_rows(node_, row->place, storage::Detail::summaries))
      is_fetching_ = true;
  }
  return is_fetching_;
}

bool StaleDeadlines::step() {
  DeadlineIndex& index = held_.deadlines;
  earned_ = std::min(earned_ + index.take_earned_looks(), CleanupPace::kDebtMax);
  if (cursor_.empty()) {
    const uint64_t changes = held_.rows.rows_erased() + index.added();
    if (std::exchange(changes_, changes) == changes || canary("stale_deadlines_stay")) {
      earned_ = 0;
      return false;
    }
  }
  const bool has_writes = std::exchange(logged_, node_.journal.durable) != node_.journal.durable;
  const size_t work_max =
      std::min(earned_ + (has_writes ? kUnearnedLooksBesideWrites : kUnearnedLooks), kLooksOfStepMax);
  const uint64_t soon_ms = node_.data_time_ms() + kDueSoonMs;
  // No removal visits a partition that the node has lost, so all its entries are examined.
  const auto first_ms = [&](PartitionId id) { return partitions_.contains(id) ? soon_ms : 0; };
  size_t work = 0, stale = 0;
  storage::Batch batch;
  do {
    std::vector<DeadlineIndex::Due> entries =
        index.scan(cursor_, std::min(work_max - work, kLooksOfPortion), first_ms, work);
    if (awaits_rows(entries)) {
      cursor_ = std::move(entries.front().name);
      break;
    }
    for (DeadlineIndex::Due& entry : entries) {
      const std::optional<uint64_t> needed = time_needed(entry);
      if (!held_.damaged.empty()) break;
      if (needed == entry.at_ms) continue;
      if (needed && !index.has(entry.prefix, *needed))
        index.note(entry.prefix, *needed);
      else
        ++stale;
      batch.meta.push_back({std::move(entry.name), std::nullopt});
    }
  } while (!cursor_.empty() && work < work_max && held_.damaged.empty());
  // A new entry may have the name of an erased entry, so it has to be written after the erasures.
  index.drain(batch);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  // A pass that has ended keeps nothing, or a small index would be walked again and again.
  earned_ = cursor_.empty() ? 0 : earned_ - std::min(earned_, work) + kLooksOfStaleEntry * stale;
  return earned_ > 0;
}

}  // namespace atolldb::region
