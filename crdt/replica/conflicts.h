#pragma once
// Lists and restores the conflicts of a key (conflict.h). A *place* names where conflicts lie: string_row()
// for all that stands behind the key's value, the row of an item, or journal_place().

#include <utility>
#include <vector>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

bool in_conflict(const Replica& replica, KeyView key, const RowName& place);
std::vector<Conflict> conflicts_at(const Replica& replica, KeyView key, const RowName& place);

struct ConflictPlaces {
  std::vector<std::pair<Key, RowName>> places;
  Bytes next;            // where the search continues, or empty at its end
  size_t looked_at = 0;  // rows
};
// Searches about `rows_max` rows between two row keys. Empty keys stand for the bounds of the partition.
ConflictPlaces find_conflicts(const Replica& replica, BytesView from, BytesView to, size_t rows_max);

// Writes the value of a conflict again, with its former type, and removes its journal record. The value
// replaces what a plain read shows. That goes to the journal unless the update `shown` wrote it, or `shown`
// is 0. Sums and collections that still exist are not written: what hides them is removed instead. Of a lost
// sum, only the part counts that no earlier call has restored, so only the region that counted it may ask.
// Returns Errc::wrong_type if the key has a value of another type.
Result<Mutation> write_back(Replica& replica, KeyView key, const Conflict& conflict, const Dot& shown,
                            const Dot& dot, Hlc hlc);

// Returns the most bytes of values that a mutator's delta leaves in a string or field that it sets. These are
// its own value and the siblings that it leaves standing.
size_t largest_register(const Replica& replica, const Delta& delta);

}  // namespace atolldb::crdt
