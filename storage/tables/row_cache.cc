#include "storage/tables/row_cache.h"

#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <utility>

namespace atolldb::storage {
namespace {

// The key and the value follow.
struct PackedRowHead {
  uint16_t key_bytes, value_bytes;
};

size_t hash_of_bound(BytesView from) { return XXH3_64bits(from.data(), from.size()); }

}  // namespace

void RowCache::Rows::add(BytesView key, BytesView value) {
  const size_t at = std::exchange(size_, size_ + sizeof(PackedRowHead) + key.size() + value.size());
  if (size_ > bytes_.size()) return;
  const PackedRowHead head{static_cast<uint16_t>(key.size()), static_cast<uint16_t>(value.size())};
  std::memcpy(&bytes_[at], &head, sizeof head);
  char* const body = &bytes_[at] + sizeof head;
  value.copy(body + key.copy(body, key.size()), value.size());
}

void RowCache::Cursor::next() {
  valid_ = !rest_.empty();
  if (!valid_) return;
  PackedRowHead head{};
  std::memcpy(&head, rest_.data(), sizeof head);
  key_ = rest_.substr(sizeof head, head.key_bytes);
  value_ = rest_.substr(sizeof head + head.key_bytes, head.value_bytes);
  rest_.remove_prefix(sizeof head + head.key_bytes + head.value_bytes);
}

std::optional<RowCache::Cursor> RowCache::find(BytesView from, BytesView to, uint64_t checkpoints) const {
  if (entries_.empty()) return std::nullopt;
  const size_t hash = hash_of_bound(from);
  const Entry& entry = entries_[hash % kEntries];
  if (entry.hash != hash || entry.checkpoints != checkpoints) return std::nullopt;
  Cursor cursor(entry.packed);
  if (!cursor.valid_ || cursor.key_ != from || cursor.value_ != to) return std::nullopt;
  cursor.next();
  return cursor;
}

void RowCache::insert(const Rows& rows, uint64_t checkpoints) {
  if (rows.size_ > rows.bytes_.size()) return;
  const BytesView packed(rows.bytes_.data(), rows.size_);
  const size_t hash = hash_of_bound(Cursor(packed).key());
  entries_.resize(kEntries);
  Entry& entry = entries_[hash % kEntries];
  entry.hash = hash;
  entry.checkpoints = checkpoints;
  entry.packed = packed;
}

}  // namespace atolldb::storage
