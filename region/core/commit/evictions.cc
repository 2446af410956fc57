#include "region/core/commit/evictions.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/key_state.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/replica/origin.h"
#include "region/request/request_own_keys.h"

namespace atolldb::region {

namespace {
constexpr size_t kEvictionsOfCall = 1'024;
constexpr size_t kEvictedRowsMax = 20'000, kEvictedRowsOfPortion = 1'000;
constexpr uint64_t kWritesEvictFromPercent = 105;
constexpr Duration kEvictionTurn = Duration::seconds(1), kEvictionRest = Duration::millis(100);

struct Eviction {
  std::optional<crdt::Delta> delta;
  bool deletes_key = false;
};

// A clear has to list every incremented item, so portions of such items go first if there are very many.
Eviction evict_value(crdt::Replica& data, const Key& key, const Dot& dot, crdt::Hlc stamp) {
  data.set_removal_limit(kEvictedRowsMax);
  Result<crdt::Mutation> removal = data.del(key, dot, stamp);
  data.set_removal_limit();
  if (!removal && crdt::asks_for_portions(removal.error())) {
    const crdt::KeyState state(data, key, crdt::KeyState::to_read);
    for (const crdt::RowTag tag : {crdt::RowTag::field, crdt::RowTag::scored})
      if (auto portion = state.remove_counters(tag, kEvictedRowsOfPortion, dot)) return {std::move(portion)};
    removal = data.del(key, dot, stamp);
  }
  if (!removal || !removal->delta) return {};
  give_deadline(data, {.op = Op::del, .key = key}, stamp, *removal);
  return {std::move(removal->delta), true};
}

// An emptied collection keeps its timers. They go as in a delete, which spares those that await a value.
std::optional<crdt::Delta> evict_timers(crdt::Replica& data, const Key& key, const Dot& dot,
                                        crdt::Hlc stamp) {
  const crdt::KeyState state(data, key, crdt::KeyState::to_read);
  if (!state.altered() || state.holds_any_value()) return std::nullopt;
  const std::vector<crdt::Timer> timers = state.stored_string().timers;
  crdt::Mutation removal{.delta = state.remove_value(dot)};
  if (!state.clear_items(dot, removal.update(), kEvictedRowsMax)) return std::nullopt;
  crdt::sort_parts(removal.update().parts);
  give_deadline(data, {.op = Op::del, .key = key}, stamp, removal);
  const crdt::Part& string = *crdt::find_part(removal.update(), crdt::string_row());
  const auto stays = [&string](const crdt::Timer& timer) {
    return crdt::find(string.live, timer.dot) != nullptr || crdt::find(string.timers, timer.dot) != nullptr;
  };
  return std::ranges::all_of(timers, stays) ? std::nullopt : std::move(removal.delta);
}

std::optional<crdt::Delta> evict_records(const crdt::Replica& data, KeyView name, const Dot& dot) {
  const crdt::KeyRows key(data, name);
  crdt::Delta delta = key.begin_delta(dot);
  key.walk_stored(crdt::RowTag::journal, [&](BytesView row_key, BytesView bytes) {
    const crdt::RowName record = crdt::name_in(row_key);
    if (crdt::holds_live(bytes))
      delta.parts.push_back(key.seen_part(record, crdt::decode_stored(record, bytes)));
    return delta.parts.size() < kEvictedRowsOfPortion;
  });
  if (delta.parts.empty()) return std::nullopt;
  delta.contexts.push_back(key.clock());
  return delta;
}

// Returns the key's next update. The value goes first, and then the timers, orphaned extents and journal.
Eviction next_eviction(crdt::Replica& data, const Key& key, const Dot& dot, crdt::Hlc stamp,
                       bool may_delete) {
  Eviction out = may_delete ? evict_value(data, key, dot, stamp) : Eviction();
  if (!out.delta) out.delta = evict_timers(data, key, dot, stamp);
  if (!out.delta) out.delta = crdt::collect_layers(data, key, dot, {crdt::DotSet(), true}).delta;
  if (!out.delta) out.delta = evict_records(data, key, dot);
  return out;
}
}  // namespace

bool Evictions::may_evict(const Cache& cache) const {
  const Partition& partition = term_.partition;
  return term_.active && partition.highest() == term_.epoch && term_.may_enter() &&
         term_.has_few_uncommitted(2) && term_.node.region_serves() && term_.node.store.has_reserve() &&
         !term_.is_damaged() && !partition.staging.is_merging() && !partition.data().is_half_merged() &&
         term_.now() >= cache.rests_until;
}

// Returns the bytes above the share.
uint64_t Evictions::note_growth(uint8_t database, Cache& cache) const {
  const uint64_t bytes = bytes_of(database),
                 excess = bytes - std::min(bytes, term_.node.topology.cache_share(database));
  const uint64_t growth = bytes - std::min(bytes, cache.seen_bytes.value_or(bytes));
  cache.seen_bytes = term_.partition.data().database_bytes(database);
  cache.owed_bytes = std::min(cache.owed_bytes + growth + growth / 2, excess);
  if (excess == 0)
    cache.over_since.reset();
  else if (!cache.over_since)
    cache.over_since = term_.now();
  return excess;
}

void Evictions::before_write(KeyView key) {
  const uint8_t database = key.database();
  const uint64_t share = term_.node.topology.cache_share(database);
  if (share == 0) return;
  term_.partition.note_use(key);
  Cache& cache = caches_[database];
  cache.written = term_.now();
  size_t unearned = 0;
  if (share + note_growth(database, cache) > share / 100 * kWritesEvictFromPercent &&
      !canary("writes_outrun_eviction"))
    shrink(database, cache, unearned);
  cache.sample.note_write(term_, key);
}

// A region without writes of its own gives the evictions of other regions time to arrive. Otherwise several
// regions would each free the same excess, with different keys.
bool Evictions::step(size_t& unearned) {
  const NodeState& node = term_.node;
  bool goes_on = false;
  for (const topology::DatabaseSettings& settings : node.topology.databases) {
    const uint8_t database = settings.number;
    if (settings.cache_bytes_max == 0 || bytes_of(database) == 0) continue;
    Cache& cache = caches_[database];
    if (note_growth(database, cache) == 0 && !cache.unfinished) continue;
    const int64_t turn = 1 + raw(topology::position_in_file(node.topology, node.region));
    if (node.has_other_regions() && !cache.unfinished && term_.now() > cache.written + kEvictionTurn &&
        term_.now() < cache.over_since.value_or(term_.now()) + kEvictionTurn * turn) {
      cache.owed_bytes = 0;
      continue;
    }
    goes_on = goes_on || may_evict(cache);
    shrink(database, cache, unearned);
  }
  return goes_on;
}

void Evictions::shrink(uint8_t database, Cache& cache, size_t& unearned) {
  constexpr size_t kWorkOfVainSample = 64;
  constexpr uint64_t kForgivenBytesMin = 64;
  const uint64_t share = term_.node.topology.cache_share(database);
  const StoreRows& rows = term_.partition.rows();
  for (size_t work = 0;
       work < kEvictionsOfCall && (cache.owed_bytes > 0 || unearned > 0) && may_evict(cache);) {
    const uint64_t before = bytes_of(database), erased = rows.rows_erased();
    if (before <= share && !cache.unfinished) break;
    const Dot unused = term_.next_dot();
    evict_next(database, cache);
    const uint64_t freed = before - std::min(before, bytes_of(database));
    const bool is_vain = freed == 0 && term_.next_dot() == unused;
    const size_t cost =
        (is_vain ? kWorkOfVainSample : 1) + (rows.rows_erased() - erased) / StoreRows::kRowsOfRemoval;
    work += cost;
    if (cache.owed_bytes == 0) unearned -= std::min(unearned, cost);
    // A vain search lowers the debt too, so that it does not slow down all later writes.
    cache.owed_bytes -=
        std::min(cache.owed_bytes, is_vain ? std::max(cache.owed_bytes / 8, kForgivenBytesMin) : freed);
  }
  cache.seen_bytes = bytes_of(database);
}

void Evictions::evict_next(uint8_t database, Cache& cache) {
  Partition& partition = term_.partition;
  // The rows of a large deleted key still count, so erasing them takes the place of further evictions.
  const auto is_cached = [database](const auto& sweep) {
    return crdt::key_in(sweep.first).database() == database;
  };
  if (std::ranges::any_of(partition.data().sweeps().all(), is_cached) && !canary("eviction_ignores_sweep")) {
    partition.sweep(term_.node.clears.rows_a_step);
    return;
  }
  if (const std::optional<Key> key = std::exchange(cache.unfinished, std::nullopt);
      key && evict(*key, cache, 0))
    return;
  if (bytes_of(database) <= term_.node.topology.cache_share(database)) return;
  cache.victim_bytes = 0;
  cache.has_deleted = false;
  for (const EvictionSample::Candidate& candidate : cache.sample.take(term_, database)) {
    const std::optional<Key> key = crdt::find_key(partition.rows(), candidate.prefix);
    if (!key || !evict(*key, cache, candidate.bytes)) continue;
    cache.fruitful_round = cache.sample.rounds();
    return;
  }
  if (cache.sample.rounds() < cache.fruitful_round + 2) return;
  cache.fruitful_round = cache.sample.rounds();
  cache.rests_until = term_.now() + kEvictionRest;
}

// Commits one update, and returns false if the key has nothing that may go now.
bool Evictions::evict(const Key& key, Cache& cache, uint64_t estimated_bytes) {
  if (is_own(key) || is_transfer_claim(key) || (has_record_shape(key) && has_random_record_id(key)) ||
      is_locked_(key))
    return false;
  crdt::Replica& data = term_.partition.data();
  const Dot dot = term_.next_dot();
  const crdt::Hlc stamp = term_.next_stamp();
  data.set_origin(origin_of(term_.node));
  data.set_time(stamp.wall_ms());
  Eviction eviction = next_eviction(data, key, dot, stamp, !cache.has_deleted);
  if (!eviction.delta || term_.is_damaged()) return false;
  crdt::Delta& delta = *eviction.delta;
  const uint8_t database = key.database();
  const uint64_t before = bytes_of(database), share = term_.node.topology.cache_share(database);
  const Result<Bytes> bytes = writes_.encode(delta);
  if (!bytes || committer_.commit({key, dot, {stamp, {}, *bytes}, &delta, true}) != Merged::merged)
    return false;
  const crdt::KeyRows rest(data, key);
  const bool was_oversized = cache.victim_bytes > share;
  cache.victim_bytes += data.sweeps().find(rest.prefix()) != nullptr
                            ? estimated_bytes
                            : before - std::min(before, bytes_of(database));
  if (cache.victim_bytes > share && !was_oversized) ++term_.work.counted.evicted_oversized[database];
  if (eviction.deletes_key) ++term_.work.counted.evicted[database];
  cache.has_deleted = cache.has_deleted || eviction.deletes_key;
  if (crdt::has_rows_from_items_on(data.rows(), rest.prefix())) cache.unfinished = key;
  return true;
}

}  // namespace atolldb::region
