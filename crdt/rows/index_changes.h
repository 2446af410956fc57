#pragma once
// Changes the index of a sorted collection (sort_indexes.h) after its rows have changed. A draft postpones
// that work, because most drafts end without another read of the index.

#include <functional>
#include <map>

#include "crdt/rows/rows.h"

namespace atolldb::crdt {

// Maps row keys of one collection to the rows that its index still reflects. An absent row is empty.
using UnindexedRows = std::map<Bytes, Bytes, std::less<>>;

// Makes the index reflect the present state of these rows. Returns false if the index was broken, and
// has been rebuilt from all rows.
bool update_index(Rows& rows, BytesView prefix, RowTag tag, const UnindexedRows& changed);

}  // namespace atolldb::crdt
