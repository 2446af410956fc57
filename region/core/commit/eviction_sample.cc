#include "region/core/commit/eviction_sample.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/rows/outline.h"
#include "region/core/commit/cache_room.h"

namespace atolldb::region {

namespace {
constexpr size_t kSampledRowsOfKey = 8, kSampledEntries = 64;
constexpr size_t kWrittenKeyBytesMax = 64U << 10;

// Sums up the size and the times of the first rows of a key.
struct SampledKey {
  Bytes prefix;
  uint64_t hash = 0, written_ms = 0, until_ms = 0, bytes = 0;
  size_t rows = 0;
  bool may_hold_data = false, may_have_values = false, may_have_ttl = false;

  void add(const crdt::RowName& name, BytesView row_key, BytesView stored) {
    Bytes buffer;
    if (const auto outline =
            name.tag == crdt::RowTag::string ? crdt::outline_of(stored, buffer) : std::nullopt) {
      bytes += outline->value.length;
      stored = outline->row;
    }
    bytes += row_key.size() + stored.size();
    if (name.tag == crdt::RowTag::journal || crdt::is_summary(stored)) {
      may_hold_data = true;
      may_have_ttl = may_have_ttl || name.tag != crdt::RowTag::journal;
      return;
    }
    may_have_ttl = may_have_ttl || crdt::is_dated(stored);
    const crdt::Row row = crdt::decode_stored(name, stored);
    may_hold_data = may_hold_data || !row.live.empty() || !row.hidden.empty() || !row.timers.empty();
    may_have_values = may_have_values || !row.live.empty();
    for (const crdt::Live& l : row.live) {
      written_ms = std::max(written_ms, l.hlc.wall_ms());
      until_ms = std::max(until_ms, l.until_ms);
    }
    for (const crdt::Timer& timer : row.timers) until_ms = std::max(until_ms, timer.until_ms);
  }

  // The key has more rows than a sample reads.
  void extrapolate(const crdt::Replica& data, crdt::RowTag tag) {
    may_hold_data = may_have_values = true;
    until_ms = crdt::kNever;
    const uint64_t items = data.counts().stored_count(crdt::tag_begin(prefix, tag)).value_or(0);
    bytes = std::max(bytes, bytes / kSampledRowsOfKey * items);
  }
};

// Collects the keys of one cache from the rows of one partition.
struct KeyCollector {
  Partition& partition;
  uint8_t database;
  bool needs_ttl;
  size_t wanted;
  std::vector<SampledKey> keys = {};

  bool is_complete() const { return keys.size() >= wanted; }
  void keep(SampledKey& key) {
    if (key.may_hold_data && (!needs_ttl || key.may_have_ttl || !key.may_have_values))
      keys.push_back(std::move(key));
  }

  // Adds keys from `cursor` on, up to the first key with many rows. Returns the next cursor, which is empty
  // at `end`.
  Bytes add_keys(BytesView cursor, BytesView end, size_t& steps_left) {
    Bytes next;
    SampledKey key;
    const auto visit = [&](BytesView row_key, BytesView stored) {
      const std::optional<crdt::RowKeyParts> row = crdt::parse_row_key(row_key);
      if (!row) return true;
      if (row->prefix != key.prefix) {
        keep(key);
        key = {Bytes(row->prefix), row->place.hash};
        if (is_complete()) next = key.prefix;
      }
      if (!next.empty()) return false;
      const bool is_cached = row->key.database() == database || canary("eviction_takes_any_database");
      if (++key.rows <= kSampledRowsOfKey) {
        if (is_cached) key.add(row->name, row_key, stored);
        return true;
      }
      if (is_cached) key.extrapolate(partition.data(), row->name.tag);
      next = crdt::key_end(key.prefix);
      return false;
    };
    storage::Steps steps{steps_left, {}};
    partition.rows().walk(cursor, end, std::cref(visit), steps, storage::Detail::summaries);
    steps_left = steps.stopped_at.empty() ? steps.left : 0;
    keep(key);
    return next.empty() ? steps.stopped_at : next;
  }

  void add_key(BytesView prefix) {
    size_t steps = EvictionSample::kRowsMax;
    add_keys(prefix, crdt::key_end(prefix), steps);
  }

  // Adds the keys of the expiry index behind `cursor`. Returns the next cursor, which is empty at the end.
  Bytes add_expiring_keys(const DeadlineIndex& index, BytesView cursor) {
    std::vector<DeadlineIndex::Due> entries = index.behind(partition.id, cursor, kSampledEntries);
    for (DeadlineIndex::Due& entry : entries) {
      if (crdt::key_in(entry.prefix).database() == database) add_key(entry.prefix);
      if (is_complete()) return std::move(entry.name);
    }
    return entries.size() == kSampledEntries ? std::move(entries.back().name) : Bytes();
  }
};

// Returns whether fences or the rows of other databases may hide the keys of a cache from its samples.
bool has_many_other_rows(const Term& term, uint8_t database) {
  const crdt::Replica& data = term.partition.data();
  uint64_t all_bytes = 0, fences = 0;
  for (uint8_t i = 0; i < kDatabases; ++i) {
    all_bytes += data.database_bytes(i).value_or(0);
    if (data.fences().latest_stamp(i) != 0) fences += term.node.held.fences.tally(term.partition.id, i).keys;
  }
  return (fences >= EvictionSample::kRowsMax / 2 && !canary("fences_hide_victims")) ||
         all_bytes > 2 * std::max(term.node.topology.cache_share(database),
                                  data.database_bytes(database).value_or(0));
}
}  // namespace

EvictionSample::Progress EvictionSample::add_to(std::vector<Candidate>& sample, const Term& term,
                                                uint8_t database) {
  Partition& partition = term.partition;
  const DeadlineIndex& index = term.node.held.deadlines;
  KeyCollector found{partition, database, is_volatile_cache(term, database), kKeys - sample.size()};
  if (found.needs_ttl && index.first_of(partition.id) == crdt::kNever) return {.has_ended = true};
  size_t steps = kRowsMax;
  const Bytes end = crdt::partition_end(partition.id);
  if (cursor_.empty()) cursor_ = crdt::partition_begin(partition.id);
  while (!cursor_.empty() && steps > 0 && !found.is_complete()) cursor_ = found.add_keys(cursor_, end, steps);
  // A walk that the end of the partition has cut short says nothing about the density of keys.
  is_sparse_ = !found.is_complete() && (steps == 0 || (is_sparse_ && !written_.empty()));
  if (is_sparse_ && found.needs_ttl) index_cursor_ = found.add_expiring_keys(index, index_cursor_);
  // The written keys take turns. A key leaves the list when it has gone, or is spared.
  for (size_t left = is_sparse_ ? std::min(written_.size(), kSampledEntries) : 0;
       left > 0 && !found.is_complete(); --left, written_.pop_front()) {
    const Bytes prefix = written_.front();
    const size_t before = found.keys.size();
    const bool is_sampled = std::ranges::count(found.keys, prefix, &SampledKey::prefix) > 0 ||
                            std::ranges::count(sample, prefix, &Candidate::prefix) > 0;
    if (!is_sampled) found.add_key(prefix);
    if (is_sampled || found.keys.size() > before)
      written_.push_back(prefix);
    else
      written_bytes_ -= prefix.size();
  }
  const uint64_t now_ms = term.node.data_time_ms();
  uint64_t oldest_ms = now_ms;
  for (SampledKey& key : found.keys) {
    uint64_t used_ms =
        std::max(key.written_ms, term.work.recent_uses.last_ms(use_hash_of(key.hash, database)));
    // The hash ranks a key without a timestamp, so that all regions tend to evict the same keys.
    if (used_ms == 0)
      used_ms = now_ms - std::min(now_ms, usual_age_ms_ * (key.hash % 256) / 224);
    else
      oldest_ms = std::min(oldest_ms, used_ms);
    const bool goes_first = !key.may_have_values || key.until_ms <= now_ms;
    sample.push_back(
        {std::move(key.prefix), goes_first ? 0 : used_ms, key.bytes, key.rows > kSampledRowsOfKey});
  }
  if (oldest_ms < now_ms) usual_age_ms_ = now_ms - oldest_ms;
  return {kRowsMax - steps, cursor_.empty()};
}

void EvictionSample::note_write(const Term& term, KeyView key) {
  const crdt::Replica& data = term.partition.data();
  if (!is_sparse_ || !has_many_other_rows(term, key.database())) return;
  written_bytes_ +=
      written_.emplace_back(crdt::key_prefix(data.placement().place_in(data.partition(), key), key)).size();
  for (; written_bytes_ > kWrittenKeyBytesMax; written_.pop_front())
    written_bytes_ -= written_.front().size();
}

}  // namespace atolldb::region
