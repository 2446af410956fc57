#pragma once
// Orders the fields of one hash by their own expiry times, so that neither a count nor a removal has to walk
// the hash. SortIndexes maintains the index, and a hash without such TTLs has none.
//
// Invariant: each stored row with FieldTimes has an entry under its last time, and another entry under its
// first time if that is earlier. The index knows neither the key's TTL nor background clears.

#include <array>
#include <optional>
#include <vector>

#include "crdt/rows/field_ttls.h"
#include "crdt/rows/sort_tree.h"

namespace atolldb::crdt {

// These are the entries that one row has in the index of its collection. An empty string stands for no entry.
using IndexEntries = std::array<Bytes, 2>;

// Functions that return an optional return nothing if the index is broken.
class FieldIndex {
 public:
  FieldIndex(Rows& rows, BytesView prefix);
  static IndexEntries entries_of(const RowId& id, const Row& row);

  bool empty() const { return tree_.size() == 0; }
  // Returns the earliest time of an entry after `after_ms`, or kNever.
  std::optional<uint64_t> next_after(uint64_t after_ms) const;
  // Returns the sorted ids of up to `rows_max` rows that hold something to remove at `now_ms`.
  std::optional<std::vector<RowId>> due(uint64_t now_ms, size_t rows_max) const;

  struct Absent {
    uint64_t fields = 0;
    uint64_t latest_ms = 0;  // when the last of them expired
  };
  std::optional<Absent> absent(uint64_t now_ms) const;

 private:
  SortTree tree_;
};

}  // namespace atolldb::crdt
