#pragma once
// Lists and restores the conflicts of a key (conflict.h). A `place` selects conflicts: string_row() for the
// key's hidden siblings and collections, an item's row for that item, or journal_place() for lost values.

#include <utility>
#include <vector>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

// For the string row, the function also sets `has_item_rows`, if that is given.
bool in_conflict(const Replica& replica, KeyView key, const RowName& place, bool* has_item_rows = nullptr);
std::vector<Conflict> conflicts_at(const Replica& replica, KeyView key, const RowName& place);

struct ConflictPlaces {
  std::vector<std::pair<Key, RowName>> places;
  Bytes next;            // where the search continues, or empty at its end
  size_t looked_at = 0;  // the number of rows examined
};
// Searches about `rows_max` rows between two row keys. An empty `from` or `to` means the partition's bound.
ConflictPlaces find_conflicts(const Replica& replica, BytesView from, BytesView to, size_t rows_max);

// Restores the value of a conflict, with its original type, and removes its journal record. The replaced
// winning value goes to the journal, unless `shown` is its dot or has the counter 0. A hidden sum or
// collection that still exists is not rewritten; the data that hides it is removed instead. Of a lost sum,
// only the part that no earlier call has restored is added, so only the region that counted the increments
// may make this call.
// Returns Errc::wrong_type if the key has a value of another type.
Result<Mutation> write_back(Replica& replica, KeyView key, const Conflict& conflict, const Dot& shown,
                            const Dot& dot, Hlc hlc);

// Returns the size in bytes of the largest string or field that a mutator's delta sets. The size includes the
// new value and the siblings that the delta keeps.
size_t largest_register(const Replica& replica, const Delta& delta);

}  // namespace atolldb::crdt
