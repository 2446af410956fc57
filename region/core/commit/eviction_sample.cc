#include "region/core/commit/eviction_sample.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/rows/outline.h"

namespace atolldb::region {

namespace {
constexpr size_t kSampledKeys = 8, kSampledRowsOfKey = 8, kSampleSteps = 512;
constexpr size_t kWrittenKeyBytesMax = 64U << 10;

// Sums up the size and the times of the first rows of a key.
struct SampledKey {
  Bytes prefix;
  uint64_t hash = 0, written_ms = 0, until_ms = 0, bytes = 0;
  size_t rows = 0;
  bool may_hold_data = false, may_have_values = false;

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
      return;
    }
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

// Adds keys from `cursor` on, up to the first key with many rows. Returns the next cursor, which is empty at
// the partition's end.
Bytes sample_keys(Partition& partition, uint8_t database, BytesView cursor, size_t& steps_left,
                  std::vector<SampledKey>& out) {
  Bytes next;
  SampledKey key;
  const auto visit = [&](BytesView row_key, BytesView stored) {
    const std::optional<crdt::RowKeyParts> row = crdt::parse_row_key(row_key);
    if (!row) return true;
    if (row->prefix != key.prefix) {
      if (key.may_hold_data) out.push_back(key);
      key = {Bytes(row->prefix), row->place.hash};
      if (out.size() == kSampledKeys) next = key.prefix;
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
  partition.rows().walk(cursor, crdt::partition_end(partition.id), std::cref(visit), steps,
                        storage::Detail::summaries);
  steps_left = steps.stopped_at.empty() ? steps.left : 0;
  if (key.may_hold_data) out.push_back(std::move(key));
  return next.empty() ? steps.stopped_at : next;
}
}  // namespace

std::vector<EvictionSample::Candidate> EvictionSample::take(const Term& term, uint8_t database) {
  std::vector<SampledKey> keys;
  const uint64_t last_round = rounds_ + 1;
  for (size_t steps = kSampleSteps; steps > 0 && keys.size() < kSampledKeys && rounds_ <= last_round;) {
    if (cursor_.empty()) cursor_ = crdt::partition_begin(term.partition.id);
    cursor_ = sample_keys(term.partition, database, cursor_, steps, keys);
    if (cursor_.empty()) ++rounds_;
  }
  is_sparse_ = keys.size() < kSampledKeys;
  const uint64_t now_ms = term.node.data_time_ms(), share = term.node.topology.cache_share(database);
  uint64_t oldest_ms = now_ms;
  std::vector<Candidate> out;
  for (SampledKey& key : keys) {
    uint64_t used_ms = std::max(key.written_ms, term.work.recent_uses.last_ms(key.hash));
    // The hash ranks a key without a timestamp, so that all regions tend to evict the same keys.
    if (used_ms == 0)
      used_ms = now_ms - std::min(now_ms, usual_age_ms_ * (key.hash % 256) / 224);
    else
      oldest_ms = std::min(oldest_ms, used_ms);
    const bool goes_first = !key.may_have_values || key.until_ms <= now_ms || key.bytes > share;
    out.push_back({std::move(key.prefix), goes_first ? 0 : used_ms, key.bytes});
  }
  if (oldest_ms < now_ms) usual_age_ms_ = now_ms - oldest_ms;
  std::ranges::stable_sort(out, {}, &Candidate::used_ms);
  if (out.empty() && !written_.empty()) {
    written_bytes_ -= written_.front().size();
    out.push_back({std::move(written_.front())});
    written_.pop_front();
  }
  return out;
}

void EvictionSample::note_write(const Term& term, KeyView key) {
  const crdt::Replica& data = term.partition.data();
  uint64_t all_bytes = 0;
  for (uint8_t i = 0; is_sparse_ && i < kDatabases; ++i) all_bytes += data.database_bytes(i).value_or(0);
  if (all_bytes <= 2 * term.node.topology.cache_share(key.database())) return;
  written_bytes_ +=
      written_.emplace_back(crdt::key_prefix(data.placement().place_in(data.partition(), key), key)).size();
  for (; written_bytes_ > kWrittenKeyBytesMax; written_.pop_front())
    written_bytes_ -= written_.front().size();
}

}  // namespace atolldb::region
