#pragma once
// For each large map, the few fields that a clear has to name: those with totals, baselines, a context or
// several values. The clear's header removes all other fields, so the clear need not read them
// (docs/internals/data-model.md, Clears in steps).
//
// The lists are a cache in memory, which is built in the background. A missing list only costs a walk over
// the map. Invariant: a list holds every such row up to its cursor. Replica::store() reports each change of
// an item row, and whatever else changes rows restarts the lists.

#include <functional>
#include <map>
#include <set>

#include "crdt/rows/row.h"
#include "crdt/rows/rows.h"

namespace atolldb::crdt {

class NamedItems {
 public:
  static constexpr int64_t kListedFrom = 2'048;                // rows; smaller maps are walked
  static constexpr size_t kListsMax = 1'024, kIdsMax = 8'192;  // in all lists together

  // A collection is named by what the keys of its rows begin with. Returns nullptr if it has no whole list.
  const std::set<RowId>* find(BytesView collection) const;
  // Returns a copy of the key's whole lists, for a draft.
  NamedItems of_key(BytesView prefix) const;

  // A row of a collection with values is about to be stored, or erased if it is empty.
  void note_change(BytesView row_key, const Row& row, bool was_stored);
  // The collection may be large.
  void begin(BytesView collection);
  void restart_all();

  bool has_work() const { return !unfinished_.empty(); }
  // Returns the rows with which step() continues.
  std::optional<RowRange> next_rows() const;
  // Reads about `rows_max` rows of one collection, and returns their number. If `met_damage` says that a row
  // could not be read, that collection gets no list.
  size_t step(Rows& rows, size_t rows_max, const std::function<bool()>& met_damage);

 private:
  struct List {
    std::set<RowId> ids;
    int64_t rows = 0;  // up to the cursor
    Bytes cursor;      // the key of the last row that was read
    bool whole = false;
    bool overflowed = false;  // `ids` is not kept, and the map has to be walked
  };
  using Lists = std::map<Bytes, List, std::less<>>;

  void note(List& list, BytesView row_key, bool is_named);
  void drop(Lists::iterator at);

  Lists lists_;
  std::set<Bytes> unfinished_;
  size_t ids_ = 0;
};

}  // namespace atolldb::crdt
