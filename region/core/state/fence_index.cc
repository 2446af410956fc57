#include "region/core/state/fence_index.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "crdt/rows/rows.h"

namespace atolldb::region {

namespace {
constexpr size_t kFenceDatabaseAt = 3, kFenceTimeAt = 4, kFenceKeyAt = 8;
constexpr size_t kFenceRowBytes =
    48;  // A row with one fence, and its row key, exceed the entry by about this much.

Bytes fences_begin(PartitionId partition, uint32_t database, uint32_t at_s = 0) {
  Bytes name = "g";
  append_big_endian(name, raw(partition), 2);
  append_big_endian(name, database, 1);
  append_big_endian(name, at_s, 4);
  return name;
}

Bytes fence_entry_name(BytesView prefix, uint32_t at_s) {
  return fences_begin(crdt::partition_of(prefix), crdt::key_in(prefix).database(), at_s)
      .append(prefix.substr(2));
}

FenceIndex::Scope fence_scope_in(BytesView name) {
  return {crdt::partition_of(name.substr(1)), static_cast<uint8_t>(name[kFenceDatabaseAt])};
}

uint32_t fence_time_in(BytesView name) {
  return static_cast<uint32_t>(read_big_endian(name.substr(kFenceTimeAt, 4)));
}

Bytes fenced_prefix_in(BytesView name) { return Bytes(name.substr(1, 2)).append(name.substr(kFenceKeyAt)); }

size_t fenced_key_bytes(BytesView name) {
  const Bytes row_key = crdt::row_key(fenced_prefix_in(name), crdt::string_row());
  const std::optional<crdt::RowKeyParts> parts = crdt::parse_row_key(row_key);
  return name.size() + kFenceRowBytes +
         (parts && crdt::is_of_long_key(row_key) ? crdt::size_in_fingerprint(parts->key.bytes()) : 0);
}
}  // namespace

void FenceIndex::note(BytesView prefix, uint32_t before_s, uint32_t after_s) {
  if (before_s != 0) noted_[fence_entry_name(prefix, before_s)] = false;
  if (after_s != 0) noted_[fence_entry_name(prefix, after_s)] = true;
}

void FenceIndex::count(BytesView name) {
  Tally& tally = scopes_[fence_scope_in(name)];
  ++tally.keys;
  tally.bytes += fenced_key_bytes(name);
  tally.first_s = std::min(tally.first_s, fence_time_in(name));
}

// A row that is fetched again still has its old entry, which must not count twice.
void FenceIndex::write_noted(storage::Batch& batch) {
  Bytes unused;
  for (const auto& [name, is_wanted] : std::exchange(noted_, {})) {
    Tally& tally = scopes_[fence_scope_in(name)];
    if (!is_wanted) {
      tally.keys -= std::min<uint64_t>(tally.keys, 1);
      tally.bytes -= std::min<uint64_t>(tally.bytes, fenced_key_bytes(name));
    } else if (tally.keys == 0 || store_.get_meta(name, unused) != storage::Found::yes) {
      count(name);
      ++added_;
    }
    batch.meta.push_back({name, is_wanted ? std::optional(Bytes()) : std::nullopt});
  }
}

void FenceIndex::reload(PartitionId partition) {
  scopes_.erase(scopes_.lower_bound({partition, 0}), scopes_.lower_bound({partition, kDatabases}));
  store_.walk_meta(fences_begin(partition, 0), fences_begin(partition, kDatabases),
                   [this](BytesView name, BytesView) {
                     if (name.size() > kFenceKeyAt) count(name);
                     return true;
                   });
}

FenceIndex::Tally FenceIndex::tally(PartitionId partition, uint8_t database) const {
  const auto at = scopes_.find({partition, database});
  return at == scopes_.end() ? Tally() : at->second;
}

uint64_t FenceIndex::bytes() const {
  uint64_t sum = 0;
  for (const auto& [scope, one] : scopes_) sum += one.bytes;
  return sum;
}

Bytes FenceIndex::name_before(Scope scope, uint64_t hash) {
  Bytes name = fences_begin(scope.first, scope.second, crdt::Rows::kKeyFenceTime);
  append_big_endian(name, hash);
  return name;
}

std::vector<FenceIndex::Entry> FenceIndex::read(Scope scope, BytesView after, size_t entries_max) {
  const auto& [partition, database] = scope;
  std::vector<Entry> entries;
  const Bytes begin = after.empty() ? fences_begin(partition, database, tally(partition, database).first_s)
                                    : Bytes(after) + '\0';
  const bool is_intact =
      store_.walk_meta(begin, fences_begin(partition, database + 1U), [&](BytesView name, BytesView) {
        if (name.size() <= kFenceKeyAt) return true;
        Bytes prefix = fenced_prefix_in(name);
        if (crdt::parse_row_key(crdt::row_key(prefix, crdt::string_row())))
          entries.push_back({Bytes(name), std::move(prefix), fence_time_in(name)});
        return entries.size() < entries_max;
      });
  if (!after.empty() || !is_intact) return entries;
  if (entries.empty())
    scopes_.erase(scope);
  else
    scopes_[scope].first_s = entries.front().at_s;
  return entries;
}

}  // namespace atolldb::region
