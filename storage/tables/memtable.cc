#include "storage/tables/memtable.h"

#include <algorithm>
#include <bit>
#include <cstring>

namespace atolldb::storage {
namespace {

constexpr size_t kBlockBytesMin = 1u << 10, kBlockBytesMax = 64u << 10;
constexpr size_t kInlineBytesMax = 4096;  // larger values are not copied
constexpr size_t kRangeBytes = 112;       // the size of a map node with two string objects
constexpr uint32_t kErased = UINT32_MAX;
constexpr size_t kAhead = 8, kCacheLine = 64;

constexpr size_t round_up(size_t n) { return (n + 7) / 8 * 8; }

}  // namespace

// One of the two fields holds a value that is too large for the arena.
struct Memtable::Large {
  Bytes own;
  SharedBytes shared;

  BytesView value() const { return shared.empty() ? BytesView(own) : BytesView(shared); }
};

// An entry in the arena begins with this header, followed by the key and room for a value.
struct Memtable::Item {
  uint32_t value_bytes = kErased;
  uint16_t key_bytes : 15 = 0;
  uint16_t is_new : 1 = 0;  // No older layer has the key.
  uint16_t room = 0;
  Large* large = nullptr;  // points into large_ for a value that is too large for the arena

  char* bytes() { return reinterpret_cast<char*>(this + 1); }
  const char* bytes() const { return reinterpret_cast<const char*>(this + 1); }
  BytesView key() const { return {bytes(), key_bytes}; }
};

// This is the memory of one chunk, including its entries in chunks_ and firsts_.
constexpr size_t Memtable::kChunkTakes = sizeof(Chunk) + sizeof(Slot) + sizeof(void*);

uint64_t Memtable::prefix_of(BytesView key) {
  uint64_t prefix = 0;
  if (key.size() >= sizeof prefix)
    std::memcpy(&prefix, key.data(), sizeof prefix);
  else
    std::memcpy(&prefix, key.data(), key.size());
  return std::byteswap(prefix);
}

bool Memtable::before(const Slot& slot, uint64_t prefix, BytesView key) {
  return slot.prefix != prefix ? slot.prefix < prefix : slot.item->key() < key;
}

// The number of slots that are before the key. The processor cannot predict a binary search among hashes, so
// the steps select instead of branching, until a slot begins like the key.
size_t Memtable::count_before(std::span<const Slot> slots, uint64_t prefix, BytesView key) {
  const Slot* first = slots.data();
  for (size_t count = slots.size(); count > 0;) {
    const size_t half = count / 2;
    const Slot& middle = first[half];
    size_t is_before = middle.prefix < prefix ? 1 : 0;
    if (middle.prefix == prefix) [[unlikely]] {
      // The rows of a large collection share their prefix. Both candidates for the next step are fetched now.
      for (const size_t next : {half / 2, std::min(count - half + half / 2, count - 1)}) {
        __builtin_prefetch(first[next].item);
        __builtin_prefetch(reinterpret_cast<const char*>(first[next].item) + kCacheLine);
      }
      is_before = middle.item->key() < key ? 1 : 0;
    }
    first += is_before * (count - half);
    count = half;
  }
  return static_cast<size_t>(first - slots.data());
}

// The first slot that is not before the key.
Memtable::Iterator Memtable::search(uint64_t prefix, BytesView key) const {
  const size_t chunks_before = count_before(firsts_, prefix, key);
  if (chunks_before == 0) return begin();
  const size_t chunk = chunks_before - 1;
  const Chunk& within = *chunks_[chunk];
  // Otherwise each step of the search would wait for its own cache miss.
#pragma GCC unroll 16
  for (size_t slot = 0; slot < kChunkSlots; slot += kCacheLine / sizeof(Slot))
    __builtin_prefetch(&within.slots[slot]);
  const size_t at = count_before({within.slots.data(), within.count}, prefix, key);
  if (at == within.count) return {*this, chunk + 1, 0};
  return {*this, chunk, at};
}

Memtable::Iterator Memtable::lower_bound(BytesView key) const { return search(prefix_of(key), key); }

// If both bounds have the same prefix, so do all keys between them, and the filter can rule them out.
Memtable::Iterator Memtable::lower_bound(BytesView key, const Bound& to) const {
  const uint64_t prefix = prefix_of(key);
  return prefix == to.prefix_ && !filter_.may_have(prefix) ? end() : search(prefix, key);
}

Memtable::Iterator& Memtable::Iterator::operator++() {
  if (++slot_ == table_->chunks_[chunk_]->count) {
    ++chunk_;
    slot_ = 0;
  }
  return *this;
}

Memtable::Iterator& Memtable::Iterator::operator--() {
  if (slot_ == 0) slot_ = table_->chunks_[--chunk_]->count;
  --slot_;
  return *this;
}

void Memtable::Iterator::prefetch() const {
  if (*this == table_->end()) return;
  size_t chunk = chunk_, slot = slot_ + kAhead;
  if (slot >= table_->chunks_[chunk]->count) {
    slot -= table_->chunks_[chunk]->count;
    if (++chunk == table_->chunks_.size() || slot >= table_->chunks_[chunk]->count) return;
  }
  const auto* const item = reinterpret_cast<const char*>(table_->chunks_[chunk]->slots[slot].item);
  for (size_t line = 0; line < 3; ++line) __builtin_prefetch(item + line * kCacheLine);
}

bool Memtable::Iterator::is_before(const Bound& bound) const {
  return *this != table_->end() && before(table_->slot(*this), bound.prefix_, bound.key_);
}

BytesView Memtable::Iterator::key() const { return table_->slot(*this).item->key(); }
Memtable::Entry Memtable::Iterator::operator*() const { return entry(*table_->slot(*this).item); }

Memtable::Entry Memtable::entry(const Item& item) {
  if (item.value_bytes == kErased) return {item.key(), true, {}};
  if (item.value_bytes > kInlineBytesMax) return {item.key(), false, item.large->value()};
  return {item.key(), false, {item.bytes() + item.key_bytes, item.value_bytes}};
}

// The prefix is compared first, because it usually differs, and reading the entry's key may miss the cache.
bool Memtable::stands_at(const Iterator& at, uint64_t prefix, BytesView key) const {
  return at != end() && slot(at).prefix == prefix && at.key() == key;
}

std::optional<Memtable::Entry> Memtable::find(BytesView key) const {
  const uint64_t prefix = prefix_of(key);
  if (filter_.may_have(prefix))
    if (const Iterator at = search(prefix, key); stands_at(at, prefix, key)) return *at;
  if (erased_range(key)) return Entry{key, true, {}};
  return std::nullopt;
}

const Memtable::Ranges::value_type* Memtable::erased_range(BytesView key) const {
  if (ranges_.empty()) return nullptr;
  auto range = ranges_.upper_bound(key);
  if (range == ranges_.begin()) return nullptr;
  --range;
  return key < range->second ? &*range : nullptr;
}

void Memtable::change(BytesView key, std::optional<Bytes>&& value, bool is_new) {
  const uint64_t prefix = prefix_of(key);
  filter_.prefetch(prefix);
  const Iterator at = search(prefix, key);
  if (stands_at(at, prefix, key)) {
    if (!value && slot(at).item->is_new) return remove(at);
    set_value(chunks_[at.chunk_]->slots[at.slot_], std::move(value));
    // The entry may have moved.
    if (at.slot_ == 0) firsts_[at.chunk_] = slot(at);
    return;
  }
  const size_t bytes = value ? value->size() : 0;
  Slot fresh{prefix, make_item(key, bytes > kInlineBytesMax ? 0 : bytes)};
  fresh.item->is_new = is_new && value ? 1 : 0;
  set_value(fresh, std::move(value));
  insert(at, fresh);
  ++size_;
  note(prefix);
}

void Memtable::Filter::clear(size_t count) {
  const size_t words = std::bit_ceil(std::max<size_t>(count * kBitsEach / 64 + 1, 16));
  words_.assign(words, 0);
  shift_ = 64 - std::countr_zero(words);
}

// Adds the newest entry's prefix to the filter, and rebuilds the filter if it is full.
void Memtable::note(uint64_t prefix) {
  if (filter_.has_room_for(size_)) return filter_.add(prefix);
  bytes_ -= filter_.bytes();
  filter_.clear(size_);
  bytes_ += filter_.bytes();
  add_to_filter(*this);
}

void Memtable::add_to_filter(const Memtable& source) {
  for (const auto& chunk : source.chunks_)
    for (size_t i = 0; i < chunk->count; ++i) filter_.add(chunk->slots[i].prefix);
}

void Memtable::insert(Iterator at, const Slot& slot) {
  // A slot between two chunks goes to the end of the first chunk, if that has room or both are full.
  const auto full = [&](size_t chunk) {
    return chunk >= chunks_.size() || chunks_[chunk]->count == kChunkSlots;
  };
  if (at.slot_ == 0 && at.chunk_ > 0 && (!full(at.chunk_ - 1) || full(at.chunk_)))
    at = {*this, at.chunk_ - 1, chunks_[at.chunk_ - 1]->count};
  if (chunks_.empty() || chunks_[at.chunk_]->count == kChunkSlots) at = split(at);
  Chunk& chunk = *chunks_[at.chunk_];
  const auto slots = chunk.slots.begin();
  std::copy_backward(slots + static_cast<ptrdiff_t>(at.slot_), slots + static_cast<ptrdiff_t>(chunk.count),
                     slots + static_cast<ptrdiff_t>(chunk.count) + 1);
  chunk.slots[at.slot_] = slot;
  ++chunk.count;
  if (at.slot_ == 0) firsts_[at.chunk_] = slot;
}

void Memtable::remove(const Iterator& at) {
  cut(*chunks_[at.chunk_], at.slot_, at.slot_ + 1);
  drop_empty(at.chunk_, at.chunk_ + 1);
}

// Removes the slots [begin, end), which may empty the chunk. Their arena space is freed with the memtable.
void Memtable::cut(Chunk& chunk, size_t begin, size_t end) {
  for (size_t i = begin; i < end; ++i) {
    Item& item = *chunk.slots[i].item;
    if (item.value_bytes != kErased && item.value_bytes > kInlineBytesMax) drop_large(item);
  }
  const auto slots = chunk.slots.begin();
  std::copy(slots + static_cast<ptrdiff_t>(end), slots + static_cast<ptrdiff_t>(chunk.count),
            slots + static_cast<ptrdiff_t>(begin));
  chunk.count -= end - begin;
  size_ -= end - begin;
}

// Removes the empty chunks in [begin, end). The first slots of the others may have changed.
void Memtable::drop_empty(size_t begin, size_t end) {
  size_t kept = begin;
  for (size_t i = begin; i < end; ++i) {
    if (chunks_[i]->count == 0) continue;
    if (kept != i) chunks_[kept] = std::move(chunks_[i]);
    firsts_[kept] = chunks_[kept]->slots[0];
    ++kept;
  }
  bytes_ -= (end - kept) * kChunkTakes;
  chunks_.erase(chunks_.begin() + static_cast<ptrdiff_t>(kept),
                chunks_.begin() + static_cast<ptrdiff_t>(end));
  firsts_.erase(firsts_.begin() + static_cast<ptrdiff_t>(kept),
                firsts_.begin() + static_cast<ptrdiff_t>(end));
}

// Splits a full chunk, and returns the new insertion point. Ascending inserts leave full chunks behind.
Memtable::Iterator Memtable::split(const Iterator& at) {
  const size_t kept = chunks_.empty() ? 0 : at.slot_ == kChunkSlots ? kChunkSlots : kChunkSlots / 2;
  const size_t next = chunks_.empty() ? 0 : at.chunk_ + 1;
  auto fresh = std::make_unique<Chunk>();
  if (!chunks_.empty()) {
    Chunk& full = *chunks_[at.chunk_];
    fresh->count = full.count - kept;
    std::copy_n(full.slots.begin() + static_cast<ptrdiff_t>(kept), fresh->count, fresh->slots.begin());
    full.count = kept;
  }
  firsts_.insert(firsts_.begin() + static_cast<ptrdiff_t>(next), fresh->slots[0]);
  chunks_.insert(chunks_.begin() + static_cast<ptrdiff_t>(next), std::move(fresh));
  bytes_ += kChunkTakes;
  if (at.slot_ <= kept && kept < kChunkSlots && next > 0) return at;
  return {*this, next, at.slot_ - kept};
}

char* Memtable::allocate(size_t bytes) {
  if (block_bytes_ - block_used_ < bytes) {
    block_bytes_ = std::max(round_up(bytes), std::clamp(2 * block_bytes_, kBlockBytesMin, kBlockBytesMax));
    block_used_ = 0;
    blocks_.push_back(std::make_unique_for_overwrite<char[]>(block_bytes_));
  }
  char* const at = blocks_.back().get() + block_used_;
  block_used_ += bytes;
  bytes_ += bytes;
  // The next entry is written into memory that is in no cache.
  constexpr size_t kAheadBytes = 4 * kCacheLine;
  for (size_t ahead = kCacheLine; ahead <= kAheadBytes && block_used_ + ahead < block_bytes_;
       ahead += kCacheLine)
    __builtin_prefetch(at + bytes + ahead, 1);
  return at;
}

Memtable::Item* Memtable::make_item(BytesView key, size_t room) {
  const size_t bytes = round_up(sizeof(Item) + key.size() + room);
  Item* const item = new (allocate(bytes)) Item;
  item->key_bytes = static_cast<uint16_t>(key.size());
  item->room = static_cast<uint16_t>(bytes - sizeof(Item) - key.size());
  std::memcpy(item->bytes(), key.data(), key.size());
  return item;
}

void Memtable::set_value(Slot& slot, std::optional<Bytes>&& value) {
  Item* item = slot.item;
  const size_t bytes = value ? value->size() : 0;
  if (item->value_bytes != kErased && item->value_bytes > kInlineBytesMax) drop_large(*item);
  if (bytes > kInlineBytesMax) {
    bytes_ += bytes;
    large_of(*item).own = std::move(*value);
  } else if (bytes > item->room) {
    // Spare room keeps a value that grows repeatedly from filling the arena with old copies.
    Item* const larger = make_item(item->key(), std::min(kInlineBytesMax, bytes + bytes / 2));
    larger->large = item->large;
    larger->is_new = item->is_new;
    slot.item = item = larger;
  }
  item->value_bytes = value ? static_cast<uint32_t>(bytes) : kErased;
  if (value && bytes <= kInlineBytesMax) std::memcpy(item->bytes() + item->key_bytes, value->data(), bytes);
}

void Memtable::share(BytesView key, const SharedBytes& value) {
  if (value.size() <= kInlineBytesMax) return change(key, Bytes(value));
  change(key, Bytes());
  Item& item = *slot(lower_bound(key)).item;
  large_of(item).shared = value;
  item.value_bytes = static_cast<uint32_t>(value.size());
  bytes_ += value.size();
}

Memtable::Large& Memtable::large_of(Item& item) {
  if (item.large == nullptr) item.large = large_.emplace_back(std::make_shared<Large>()).get();
  return *item.large;
}

void Memtable::drop_large(Item& item) {
  bytes_ -= item.large->value().size();
  Bytes().swap(item.large->own);
  item.large->shared = {};
}

void Memtable::erase_range(Bytes from, Bytes to) {
  if (from >= to) return;
  const Iterator first = lower_bound(from), last = lower_bound(to);
  const size_t end = std::min(last.chunk_ + 1, chunks_.size());
  for (size_t i = first.chunk_; i < end; ++i)
    cut(*chunks_[i], i == first.chunk_ ? first.slot_ : 0, i == last.chunk_ ? last.slot_ : chunks_[i]->count);
  if (first.chunk_ < end) drop_empty(first.chunk_, end);
  add_range(std::move(from), std::move(to));
}

bool Memtable::erases_in(BytesView from, BytesView to) const {
  const auto behind = ranges_.lower_bound(to);
  return behind != ranges_.begin() && std::prev(behind)->second > from;
}

// Adds an erased range, and merges it with the ranges that it overlaps or touches.
void Memtable::add_range(Bytes from, Bytes to) {
  auto range = ranges_.upper_bound(to);
  while (range != ranges_.begin()) {
    --range;
    if (range->second < from) break;
    bytes_ -= range->first.size() + range->second.size() + kRangeBytes;
    from = std::min(from, range->first);
    to = std::max(to, range->second);
    range = ranges_.erase(range);
  }
  bytes_ += from.size() + to.size() + kRangeBytes;
  ranges_.emplace(std::move(from), std::move(to));
}

void Memtable::append(const Slot& slot) {
  if (chunks_.empty() || chunks_.back()->count == kChunkSlots) {
    chunks_.push_back(std::make_unique<Chunk>());
    firsts_.push_back(slot);
    bytes_ += kChunkTakes;
  }
  Chunk& chunk = *chunks_.back();
  chunk.slots[chunk.count++] = slot;
  ++size_;
}

// Copies an entry without `is_new`. The entry replaces a tombstone, so an older layer may have its key.
Memtable::Item* Memtable::as_old(const Item& item) {
  const bool here = item.value_bytes != kErased && item.value_bytes <= kInlineBytesMax;
  Item* const copy = make_item(item.key(), here ? item.value_bytes : 0);
  copy->value_bytes = item.value_bytes;
  copy->large = item.large;
  if (here) std::memcpy(copy->bytes() + copy->key_bytes, item.bytes() + item.key_bytes, item.value_bytes);
  return copy;
}

Memtable Memtable::merged(const Memtable& older, const Memtable& newer) {
  Memtable both;
  for (const Memtable* table : {&older, &newer}) {
    both.blocks_.insert(both.blocks_.end(), table->blocks_.begin(), table->blocks_.end());
    both.large_.insert(both.large_.end(), table->large_.begin(), table->large_.end());
    both.bytes_ += table->bytes_ - table->chunks_.size() * kChunkTakes - table->filter_.bytes();
  }
  both.ranges_ = older.ranges_;
  for (const auto& [from, to] : newer.ranges_) {
    both.bytes_ -= from.size() + to.size() + kRangeBytes;  // counted above
    both.add_range(from, to);
  }
  const auto compare = [](const Slot& a, const Slot& b) -> std::strong_ordering {
    return a.prefix != b.prefix ? a.prefix <=> b.prefix : a.item->key() <=> b.item->key();
  };
  bool has_removed = !newer.ranges_.empty();
  Iterator above = newer.begin();
  const Iterator end = newer.end();
  for (Iterator at = older.begin(); at != older.end(); ++at) {
    const Slot& slot = older.slot(at);
    std::strong_ordering order = std::strong_ordering::greater;
    for (; above != end && (order = compare(newer.slot(above), slot)) < 0; ++above)
      both.append(newer.slot(above));
    const bool replaced = above != end && order == 0;
    if (replaced && slot.item->is_new && newer.slot(above).item->value_bytes == kErased) {
      has_removed = true;
      ++above;
      continue;
    }
    if (replaced && slot.item->value_bytes == kErased && newer.slot(above).item->is_new) {
      both.append({slot.prefix, both.as_old(*newer.slot(above).item)});
      ++above;
      continue;
    }
    const bool hidden = !newer.ranges_.empty() && newer.erased_range(slot.item->key());
    if (!replaced && !hidden) both.append(slot);
  }
  for (; above != end; ++above) both.append(newer.slot(above));
  // Copying the older filter is much cheaper than filling a new one, but keeps the bits of removed entries.
  const bool keeps_filter = older.filter_.has_room_for(both.size_ + 1) && !has_removed;
  if (keeps_filter)
    both.filter_ = older.filter_;
  else
    both.filter_.clear(both.size_);
  both.add_to_filter(keeps_filter ? newer : both);
  both.bytes_ += both.filter_.bytes();
  return both;
}

}  // namespace atolldb::storage
