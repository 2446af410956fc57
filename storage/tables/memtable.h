#pragma once
// What the log has and LMDB has not yet: an ordered table from key to value or erasure, ranges in which
// everything below was erased, and the count of the bytes that it takes. One thread changes it; once frozen,
// any number may read it.
//
// Entries lie in an arena that goes as a whole with the memtable. They are found through sorted chunks of
// slots, each with the first eight bytes of its key beside it: row keys begin with a hash, so that a search
// compares numbers that lie together and looks at one key in the end. Most keys that are asked for are in no
// memtable, and a filter of these numbers mostly says so.
//
// Two that no longer change become one without a copy of their entries, in time that goes with the slots.

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::storage {

class Memtable {
  struct Item;

 public:
  struct Entry {
    BytesView key;
    bool erased = false;
    BytesView value;  // until the next change of this key
  };
  using Ranges = std::map<Bytes, Bytes, std::less<>>;  // from -> to, disjoint

  // What both say together, `newer` above `older`. It shares their entries, and takes their memory for as
  // long as it lives: none of the three may be changed from now on.
  static Memtable merged(const Memtable& older, const Memtable& newer);

  // No value: the key is erased. `is_new`: nothing below has the key, so that its erasure leaves no entry.
  void change(BytesView key, std::optional<Bytes>&& value, bool is_new = false);
  // Everything with from <= key < to, here and below. Entries made later stand above it.
  void erase_range(Bytes from, Bytes to);

  // Nothing: this memtable does not speak of the key.
  std::optional<Entry> find(BytesView key) const;
  // Returns false only if no entry begins with the same eight bytes as this key.
  bool may_have_like(BytesView key) const { return filter_.may_have(prefix_of(key)); }
  // Returns the erased range that contains the key, or nullptr.
  const Ranges::value_type* erased_range(BytesView key) const;
  // Whether an erased range has something of from <= key < to.
  bool erases_in(BytesView from, BytesView to) const;

  // The end of a walk. Whether it is reached is mostly told by a number that lies beside the entry: the entry
  // itself need not be looked at.
  class Bound {
   public:
    explicit Bound(BytesView key) : prefix_(prefix_of(key)), key_(key) {}

   private:
    friend class Memtable;
    uint64_t prefix_;
    BytesView key_;
  };

  // In the order of the keys; valid until the next change.
  class Iterator {
   public:
    Entry operator*() const;
    BytesView key() const;
    // False at the end, too.
    bool is_before(const Bound& bound) const;
    Iterator& operator++();
    Iterator& operator--();  // Requires: this is not begin().
    // Asks for the entry that a walk comes to a little later: entries lie in the order in which they came.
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
  // The same of a walk up to `to`; end() where it would find nothing.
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

  // Which numbers there may be (Bloom, 1970): two bits of one word each. None that is there is left out.
  class Filter {
   public:
    bool may_have(uint64_t prefix) const {
      const uint64_t bits = bits_of(prefix);
      return !words_.empty() && (words_[word_of(prefix)] & bits) == bits;
    }
    void add(uint64_t prefix) { words_[word_of(prefix)] |= bits_of(prefix); }
    bool has_room_for(size_t count) const { return count * kBitsEach <= words_.size() * 64; }
    void clear(size_t count);  // and makes room for so many, or up to twice as many
    size_t bytes() const { return words_.size() * sizeof(uint64_t); }

   private:
    static constexpr size_t kBitsEach = 16;  // with four in a word, one in 64 that is not there passes
    static constexpr uint64_t kMix = 0x9e3779b97f4a7c15;
    size_t word_of(uint64_t prefix) const { return prefix * kMix >> shift_; }
    static uint64_t bits_of(uint64_t prefix) {
      return uint64_t{1} << (prefix & 63) | uint64_t{1} << (prefix >> 6 & 63);
    }
    std::vector<uint64_t> words_;  // a power of two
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
  void drop_large(Item& item);
  static Entry entry(const Item& item);
  void append(const Slot& slot);
  void add_range(Bytes from, Bytes to);
  void note(uint64_t prefix);

  std::vector<std::shared_ptr<char[]>> blocks_;
  size_t block_bytes_ = 0, block_used_ = 0;  // of the last one
  std::vector<std::shared_ptr<Bytes>> large_;
  std::vector<std::unique_ptr<Chunk>> chunks_;  // none is empty
  std::vector<Slot> firsts_;                    // of each chunk
  Filter filter_;
  size_t size_ = 0;
  Ranges ranges_;
  size_t bytes_ = 0;
};

}  // namespace atolldb::storage
