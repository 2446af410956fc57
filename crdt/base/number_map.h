#pragma once
// A hash table with keys of 64 bits, for state that lives as long as a request. It uses linear probing in one
// array, so an insertion allocates nothing, and a look-up usually reads one cache line.
//
// Invariants:
// - The key 0 marks a free slot, whose value is default-constructed. At least half of the slots are free.
// - No free slot lies between an entry and the home slot of its key.
// - No result depends on the order of the slots.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <utility>
#include <vector>

#include "crdt/base/ensure.h"

namespace atolldb {

template <typename Value>
class NumberMap {
 public:
  size_t size() const { return size_; }

  // Returns nullptr if the key is absent. Pointers and references last until the next insertion or removal.
  Value* find(uint64_t key) {
    Slot& slot = slots_[index_of(key)];
    return slot.key != 0 ? &slot.value : nullptr;
  }
  const Value* find(uint64_t key) const { return const_cast<NumberMap*>(this)->find(key); }

  // Inserts a default value if the key is absent.
  Value& operator[](uint64_t key) {
    ensure(key != 0, "the key 0 marks free slots");
    if (2 * size_ >= slots_.size()) resize(2 * slots_.size());
    Slot& slot = slots_[index_of(key)];
    if (std::exchange(slot.key, key) == 0) ++size_;
    return slot.value;
  }

  // Removes the key, and returns its value.
  Value take(uint64_t key) {
    size_t hole = index_of(key);
    ensure(slots_[hole].key != 0, "only a present key is taken");
    Value value = std::move(slots_[hole].value);
    for (size_t at = wrap(hole + 1); slots_[at].key != 0; at = wrap(at + 1))
      if (wrap(at - home_of(slots_[at].key)) >= wrap(at - hole)) {
        slots_[hole] = std::move(slots_[at]);
        hole = at;
      }
    slots_[hole] = {};
    if (--size_ < slots_.size() / 8 && slots_.size() > kSlotsKept) resize(slots_.size() / 2);
    return value;
  }

  // Returns the keys of the values that match, in ascending order.
  template <typename Matches>
  std::vector<uint64_t> keys_where(const Matches& matches) const {
    std::vector<uint64_t> keys;
    if (size_ == 0) return keys;
    for (const Slot& slot : slots_)
      if (slot.key != 0 && matches(slot.value)) keys.push_back(slot.key);
    std::ranges::sort(keys);
    return keys;
  }

 private:
  struct Slot {
    uint64_t key = 0;
    Value value{};
  };
  static constexpr size_t kSlotsMin = 16, kSlotsKept = 2048;

  size_t wrap(size_t index) const { return index & (slots_.size() - 1); }
  size_t home_of(uint64_t key) const {
    constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
    return key * kGoldenRatio >> (64 - std::countr_zero(slots_.size()));
  }
  // Returns the key's slot, or the free slot that the key would get.
  size_t index_of(uint64_t key) const {
    size_t at = home_of(key);
    while (slots_[at].key != key && slots_[at].key != 0) at = wrap(at + 1);
    return at;
  }
  void resize(size_t count) {
    for (Slot& slot : std::exchange(slots_, std::vector<Slot>(count)))
      if (const uint64_t key = slot.key; key != 0) slots_[index_of(key)] = std::move(slot);
  }

  std::vector<Slot> slots_ = std::vector<Slot>(kSlotsMin);  // The size is a power of two.
  size_t size_ = 0;
};

}  // namespace atolldb
