#include "storage/tables/row_cache.h"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <utility>

#include "crdt/base/big_endian.h"

namespace atolldb::storage {
namespace {

// The key and the value follow.
struct PackedRowHead {
  uint16_t key_bytes, value_bytes;
};

}  // namespace

void RowCache::Rows::add(BytesView key, BytesView value) {
  const size_t at = std::exchange(size_, size_ + sizeof(PackedRowHead) + key.size() + value.size());
  if (size_ > bytes_.size()) return;
  const PackedRowHead head{static_cast<uint16_t>(key.size()), static_cast<uint16_t>(value.size())};
  std::memcpy(&bytes_[at], &head, sizeof head);
  std::ranges::copy(value, std::ranges::copy(key, &bytes_[at] + sizeof head).out);
}

std::optional<BytesView> RowCache::Rows::packed() const {
  return size_ <= bytes_.size() ? std::optional(BytesView(bytes_.data(), size_)) : std::nullopt;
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

RowCache::Name RowCache::name_of(BytesView from, BytesView to, uint64_t checkpoints) {
  const uint64_t of_from = XXH3_64bits_withSeed(from.data(), from.size(), checkpoints);
  return {read_big_endian(from.substr(kKeyHeadBytes - sizeof(uint64_t), sizeof(uint64_t))),
          XXH3_64bits_withSeed(to.data(), to.size(), of_from)};
}

std::optional<BytesView> RowCache::find(const Name& name) const {
  if (entries_.empty()) return std::nullopt;
  const Entry& entry = entries_[name.of_bounds % kEntries];
  return entry.name == name ? std::optional<BytesView>(entry.packed) : std::nullopt;
}

void RowCache::insert(const Name& name, BytesView packed) {
  entries_.resize(kEntries);
  Entry& entry = entries_[name.of_bounds % kEntries];
  entry.name = name;
  entry.packed = packed;
}

}  // namespace atolldb::storage
