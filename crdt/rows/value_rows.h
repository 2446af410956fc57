#pragma once
// Tells from stored rows whether a key counts toward DBSIZE (docs/internals/data-model.md, Key counts). A key
// counts while one of its rows *holds a value*. These functions ignore expiry times and background clears, so
// their results change only with the rows.

#include <functional>
#include <optional>

#include "crdt/rows/row.h"
#include "crdt/rows/rows.h"

namespace atolldb::crdt {

// Extents, journal records, timers, and superseded values that remain only for a timer are no values.
bool holds_value(RowTag tag, const Row& row);
// `stored` is an encoded row, or its summary.
bool holds_value(const RowName& name, BytesView stored);

// Returns whether a row of the key holds a value, apart from the rows that `is_ignored` selects. The search
// begins at the item with the row key `hint`, if that is not empty. The caller may know that no item before
// the row key `first_item` holds a value.
using RowFilter = std::function<bool(const RowName&)>;
bool has_value_row(Rows& rows, BytesView prefix, const RowFilter& is_ignored = {}, BytesView hint = {},
                   BytesView first_item = {});

// Only its value tells whether a key that is shaped like a reply record, but has no mark, is a user's key.
// Such keys are counted together, after the databases.
inline constexpr uint8_t kUnmarkedRecords = kDatabases;
// Returns the counter of the key with this prefix, or nothing for the cluster's own keys. The name of a long
// key is read from `rows`, unless `key` is that name.
std::optional<uint8_t> counter_of(Rows& rows, BytesView prefix, KeyView key = {});

}  // namespace atolldb::crdt
