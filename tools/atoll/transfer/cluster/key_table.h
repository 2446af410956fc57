#pragma once
// Keys by their 128-bit hash, in 32 bytes for each key. A restore cannot compare a backup with a cluster by a
// merge, because a cluster with another seed orders its keys differently.

#include <algorithm>
#include <cstdint>
#include <deque>
#include <utility>

#include "crdt/base/key.h"
#include "crdt/encoding/digest.h"

namespace atolldb::tools::backup {

// `Value` has at most 16 bytes. All calls of add() come before sort(), and all look-ups after it.
template <typename Value>
class KeyTable {
 public:
  void add(KeyView key, Value value) { entries_.push_back({id_of(key), value}); }
  void sort() { std::ranges::sort(entries_, {}, &Entry::id); }

  Value* find(KeyView key) {
    const Id id = id_of(key);
    const auto found = std::ranges::lower_bound(entries_, id, {}, &Entry::id);
    return found != entries_.end() && found->id == id ? &found->value : nullptr;
  }
  // Visits the values of each two neighbours that were added with the same key.
  template <typename Visit>
  void visit_repeats(const Visit& visit) const {
    for (size_t i = 1; i < entries_.size(); ++i)
      if (entries_[i - 1].id == entries_[i].id) visit(entries_[i - 1].value, entries_[i].value);
  }

 private:
  using Id = std::pair<uint64_t, uint64_t>;
  struct Entry {
    Id id;
    Value value;
  };
  static_assert(sizeof(Entry) <= 32);

  static Id id_of(KeyView key) {
    const auto database = static_cast<char>(key.database());
    const crdt::Digest digest = crdt::hash_of({&database, 1}, key.bytes());
    return {digest.high, digest.low};
  }

  std::deque<Entry> entries_;  // A vector would need twice the memory while it grows.
};

}  // namespace atolldb::tools::backup
