#pragma once
// Counts the bytes of a few chosen keys of one replica, in the unit of DatabaseSizes (rule 106 of
// docs/internals/replication/caches.md). LeafDigests owns this object, and reports every change of a row.
//
// Invariant: a key's count covers exactly its rows before `next`. The caller measures the other rows in
// steps.

#include <algorithm>
#include <cstdint>
#include <vector>

#include "crdt/base/bytes.h"

namespace atolldb::crdt {

class KeySizes {
 public:
  struct Count {
    Bytes prefix, next;
    int64_t bytes = 0;
  };

  void change(BytesView row_key, int64_t bytes) {
    for (Count& count : counts_)
      if (row_key > count.prefix && row_key < count.next) count.bytes += bytes;
  }
  Count* find(BytesView prefix) {
    const auto found = std::ranges::find(counts_, prefix, &Count::prefix);
    return found == counts_.end() ? nullptr : &*found;
  }
  // Begins a count, which takes the place of the smallest count if there are too many.
  Count& add(BytesView prefix) {
    Count& count = counts_.size() < kCountsMax ? counts_.emplace_back()
                                               : *std::ranges::min_element(counts_, {}, &Count::bytes);
    return count = {Bytes(prefix), Bytes(prefix)};
  }

 private:
  static constexpr size_t kCountsMax = 4;

  std::vector<Count> counts_;
};

}  // namespace atolldb::crdt
