#pragma once
// Finds the fields of a hash whose values expire at different times, by means of its FieldIndex.

#include <vector>

#include "crdt/rows/row_key.h"
#include "crdt/rows/rows.h"

namespace atolldb::crdt {

// Returns the latest `rows_max` such fields whose first value has expired at `now_ms`, and the next one.
std::vector<RowId> fields_expiring_in_parts(Rows& rows, BytesView prefix, uint64_t now_ms, size_t rows_max);

}  // namespace atolldb::crdt
