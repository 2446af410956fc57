#pragma once
// Changes the index of a sorted collection (sort_indexes.h) after its rows have changed. A draft postpones
// that work, because most drafts end without another read of the index.

#include <functional>
#include <map>

#include "crdt/rows/rows.h"

namespace atolldb::crdt {

// Maps row keys of one collection to the rows that its index still reflects. An absent row is empty.
using UnindexedRows = std::map<Bytes, Bytes, std::less<>>;

// Makes the index reflect the present state of these rows. A broken index is rebuilt.
void update_index(Rows& rows, BytesView prefix, RowTag tag, const UnindexedRows& changed);

}  // namespace atolldb::crdt
