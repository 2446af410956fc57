#pragma once
// Holds the changes that are in the log but not yet in LMDB: an ordered map from keys to values or
// tombstones, and erased ranges, which hide all older layers. It counts its own memory. One thread changes a
// memtable; once it is frozen, any number of threads may read it.
//
// Entries are stored in an arena that is freed with the memtable. Sorted chunks of slots index them, and each
// slot holds its key's first eight bytes, the *prefix*. Row keys begin with a hash, so a search compares
// adjacent prefixes and reads only one key. Most requested keys are in no memtable, which a Bloom filter of
// the prefixes usually detects.
//
// Two frozen memtables are merged without copying their entries, in time linear in their slots.

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/shared_bytes.h"

namespace atolldb::storage {

class Memtable {
  struct Item;
  struct Large;

 public:
  struct Entry {
    BytesView key;
    bool erased = false;
    BytesView value;  // valid until the next change of this key
  };
  using Ranges = std::map<Bytes, Bytes, std::less<>>;  // from -> to, disjoint

  // Merges two memtables, with `newer` taking precedence. The result shares their entries and keeps that
  // memory alive, so none of the three may be changed afterwards.
  static Memtable merged(const Memtable& older, const Memtable& newer);

  // A missing value erases the key. `is_new` says that no older layer has the key, so it needs no tombstone.
  void change(BytesView key, std::optional<Bytes>&& value, bool is_new = false);
  // Works like change(), but does not copy a large value.
  void share(BytesView key, const SharedBytes& value);
  // Erases [from, to) in this memtable and all older layers. Later entries override the range.
  void erase_range(Bytes from, Bytes to);

  // Returns nothing if this memtable has neither an entry nor an erased range for the key.
  std::optional<Entry> find(BytesView key) const;
  // Returns false only if no entry begins with the same eight bytes as this key.
  bool may_have_like(BytesView key) const { return filter_.may_have(prefix_of(key)); }
  // Lets the cache misses in the filters of several memtables overlap.
  void prefetch_filter(BytesView key) const { filter_.prefetch(prefix_of(key)); }
  // Returns the erased range that contains the key, or nullptr.
  const Ranges::value_type* erased_range(BytesView key) const;
  // Returns whether an erased range overlaps [from, to).
  bool erases_in(BytesView from, BytesView to) const;

  // Marks the end of a walk. Comparing its prefix with a slot's usually avoids reading the entry.
  class Bound {
   public:
    explicit Bound(BytesView key) : prefix_(prefix_of(key)), key_(key) {}

   private:
    friend class Memtable;
    uint64_t prefix_;
    BytesView key_;
  };

  // Iterates in key order, and is valid until the next change.
  class Iterator {
   public:
    Entry operator*() const;
    BytesView key() const;
    // Returns false for end().
    bool is_before(const Bound& bound) const;
    Iterator& operator++();
    Iterator& operator--();  // Requires: this is not begin().
    // Prefetches an entry a few steps ahead, because entries are stored in insertion order.
    void prefetch() const;
    friend bool operator==(const Iterator& a, const Iterator& b) {
      return a.chunk_ == b.chunk_ && a.slot_ == b.slot_;
    }

   private:
    friend class Memtable;
    Iterator(const Memtable& table, size_t chunk, size_t slot) : table_(&table), chunk_(chunk), slot_(slot) {}
    const Memtable* table_;
    size_t chunk_, slot_;
  };
  Iterator begin() const { return {*this, 0, 0}; }
  Iterator end() const { return {*this, chunks_.size(), 0}; }
  Iterator lower_bound(BytesView key) const;
  // Like lower_bound(key), but may return end() if there is no entry before `to`.
  Iterator lower_bound(BytesView key, const Bound& to) const;
  const Ranges& ranges() const { return ranges_; }

  size_t bytes() const { return bytes_; }
  size_t size() const { return size_ + ranges_.size(); }

 private:
  static constexpr size_t kChunkSlots = 64;
  static const size_t kChunkTakes;
  struct Slot {
    uint64_t prefix = 0;
    Item* item = nullptr;
  };
  struct Chunk {
    size_t count = 0;
    std::array<Slot, kChunkSlots> slots;
  };

  // In this Bloom filter (Bloom, 1970), each prefix sets two bits of one word. There are no false negatives.
  class Filter {
   public:
    bool may_have(uint64_t prefix) const {
      const uint64_t bits = bits_of(prefix);
      return !words_.empty() && (words_[word_of(prefix)] & bits) == bits;
    }
    void add(uint64_t prefix) { words_[word_of(prefix)] |= bits_of(prefix); }
    void prefetch(uint64_t prefix) const {
      if (!words_.empty()) __builtin_prefetch(&words_[word_of(prefix)]);
    }
    bool has_room_for(size_t count) const { return count * kBitsEach <= words_.size() * 64; }
    void clear(size_t count);  // also resizes the filter for `count` prefixes, or up to twice as many
    size_t bytes() const { return words_.size() * sizeof(uint64_t); }

   private:
    static constexpr size_t kBitsEach = 16;  // Four prefixes per word give one false positive in 64.
    static constexpr uint64_t kMix = 0x9e3779b97f4a7c15;
    size_t word_of(uint64_t prefix) const { return prefix * kMix >> shift_; }
    static uint64_t bits_of(uint64_t prefix) {
      return uint64_t{1} << (prefix & 63) | uint64_t{1} << (prefix >> 6 & 63);
    }
    std::vector<uint64_t> words_;  // The size is a power of two.
    int shift_ = 0;
  };

  static uint64_t prefix_of(BytesView key);
  static bool before(const Slot& slot, uint64_t prefix, BytesView key);
  static size_t count_before(std::span<const Slot> slots, uint64_t prefix, BytesView key);
  Iterator search(uint64_t prefix, BytesView key) const;
  bool stands_at(const Iterator& at, uint64_t prefix, BytesView key) const;
  const Slot& slot(const Iterator& at) const { return chunks_[at.chunk_]->slots[at.slot_]; }
  void insert(Iterator at, const Slot& slot);
  void remove(const Iterator& at);
  void cut(Chunk& chunk, size_t begin, size_t end);
  void drop_empty(size_t begin, size_t end);
  Iterator split(const Iterator& at);
  Item* make_item(BytesView key, size_t room);
  Item* as_old(const Item& item);
  char* allocate(size_t bytes);
  void set_value(Slot& slot, std::optional<Bytes>&& value);
  Large& large_of(Item& item);
  void drop_large(Item& item);
  static Entry entry(const Item& item);
  void append(const Slot& slot);
  void add_range(Bytes from, Bytes to);
  void note(uint64_t prefix);
  void add_to_filter(const Memtable& source);

  std::vector<std::shared_ptr<char[]>> blocks_;
  size_t block_bytes_ = 0, block_used_ = 0;  // the size and the used bytes of the last block
  std::vector<std::shared_ptr<Large>> large_;
  std::vector<std::unique_ptr<Chunk>> chunks_;  // none is empty
  std::vector<Slot> firsts_;                    // the first slot of each chunk
  Filter filter_;
  size_t size_ = 0;
  Ranges ranges_;
  size_t bytes_ = 0;
};

}  // namespace atolldb::storage
