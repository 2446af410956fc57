#include "region/core/commit/evictions.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/replica/key_state.h"
#include "region/core/commit/cache_room.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/replica/origin.h"

namespace atolldb::region {

namespace {
constexpr size_t kEvictedRowsMax = 20'000, kEvictedRowsOfPortion = 1'000;

struct Eviction {
  std::optional<crdt::Delta> delta;
  bool deletes_key = false;
};

// A clear has to list every incremented item, so a single region also uses a fence if there are very many.
Eviction evict_value(crdt::Replica& data, const Key& key, const Dot& dot, crdt::Hlc stamp) {
  if (data.origin().fences_replacements(key) && crdt::is_divisible({data, key}) &&
      crdt::KeyState(data, key, crdt::KeyState::to_describe).holds_any_value() &&
      !canary("eviction_not_fenced"))
    return {crdt::evict_by_fence(data, key, dot), true};
  data.set_removal_limit(data.origin().has_key_fences ? kEvictedRowsMax : SIZE_MAX);
  Result<crdt::Mutation> removal = data.del(key, dot, stamp);
  data.set_removal_limit();
  if (!removal && crdt::asks_for_portions(removal.error()))
    return {crdt::evict_by_fence(data, key, dot), true};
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

bool Evictions::may_evict() const {
  const Partition& partition = term_.partition;
  return term_.active && partition.highest() == term_.epoch && term_.may_enter() &&
         term_.has_few_uncommitted(2) && term_.node.region_serves() && term_.node.store.has_reserve() &&
         !term_.is_damaged() && !partition.staging.is_merging() && !partition.data().is_half_merged();
}

bool Evictions::is_sweeping(uint8_t database) const {
  const auto is_cached = [database](const auto& sweep) {
    return crdt::key_in(sweep.first).database() == database;
  };
  return std::ranges::any_of(term_.partition.data().sweeps().all(), is_cached) &&
         !canary("eviction_ignores_sweep");
}

bool Evictions::is_erasing(uint8_t database) const {
  const auto cache = caches_.find(database);
  return is_sweeping(database) || (cache != caches_.end() && cache->second.unfinished);
}

bool Evictions::continue_erasing(uint8_t database) {
  if (is_sweeping(database)) return term_.partition.sweep(term_.node.clears.rows_a_step);
  Cache& cache = caches_[database];
  const std::optional<Key> key = std::exchange(cache.unfinished, std::nullopt);
  return key && !is_locked_(*key) && (cache.has_deleted || !is_spared(*key)) && evict(*key, cache, 0);
}

bool Evictions::is_spared(KeyView key) const {
  if (!is_volatile_cache(term_, key.database())) return false;
  term_.partition.tell_time();
  const crdt::KeyState state(term_.partition.data(), key, crdt::KeyState::to_describe);
  return state.type() != crdt::Type::none && state.deadline() == crdt::kNever;
}

Evictions::Outcome Evictions::evict(const EvictionSample::Candidate& candidate) {
  const std::optional<Key> key = crdt::find_key(term_.partition.rows(), candidate.prefix);
  if (!key || is_never_evicted(*key) || is_spared(*key)) return Outcome::kept;
  if (is_locked_(*key)) return Outcome::busy;
  Cache& cache = caches_[key->database()];
  cache.victim_bytes = 0;
  cache.has_deleted = false;
  return evict(*key, cache, candidate.bytes) ? Outcome::evicted : Outcome::kept;
}

// Commits one update, and returns false if the key has nothing that may go now.
bool Evictions::evict(const Key& key, Cache& cache, uint64_t estimated_bytes) {
  crdt::Replica& data = term_.partition.data();
  const Dot dot = term_.next_dot();
  const crdt::Hlc stamp = term_.next_stamp();
  data.set_origin(origin_of(term_.node));
  data.set_time(stamp.wall_ms());
  Eviction eviction = next_eviction(data, key, dot, stamp, !cache.has_deleted);
  if (!eviction.delta || term_.is_damaged()) return false;
  crdt::Delta& delta = *eviction.delta;
  const uint8_t database = key.database();
  const uint64_t before = bytes_of(database), limit = term_.work.caches.of_database[database].key_bytes_max;
  const Result<Bytes> bytes = writes_.encode(delta);
  if (!bytes || committer_.commit({key, dot, {stamp, {}, *bytes}, &delta, true}) != Merged::merged)
    return false;
  const crdt::KeyRows rest(data, key);
  const bool was_oversized = cache.victim_bytes > limit;
  cache.victim_bytes += data.sweeps().find(rest.prefix()) != nullptr
                            ? estimated_bytes
                            : before - std::min(before, bytes_of(database));
  if (cache.victim_bytes > limit && !was_oversized) ++term_.work.counted.evicted_oversized[database];
  if (eviction.deletes_key) ++term_.work.counted.evicted[database];
  cache.has_deleted = cache.has_deleted || eviction.deletes_key;
  if (crdt::has_rows_from_items_on(data.rows(), rest.prefix())) cache.unfinished = key;
  return true;
}

}  // namespace atolldb::region
