#pragma once
// A row that was read in order to be changed. The struct also describes the row's stored version, which the
// replica needs to update its digests and indexes when it writes the row back.

#include <optional>

#include "crdt/rows/row.h"
#include "crdt/rows/rows.h"

namespace atolldb::crdt {

struct HeldRow {
  RowName name;
  Bytes row_key;
  Row row;
  bool present = false;             // The row exists in the store.
  bool changed = false;             // Its live dots or baselines have been modified.
  bool held_value = false;          // holds_value() of the stored row
  std::optional<RowDigest> digest;  // the digest of the stored row
  DotSet context_before;
  uint64_t first_deadline = kNever;  // the stored row's earliest expiry time
  uint64_t first_field_ms = 0;       // FieldTimes::first_ms of the stored row, or 0 if it has no such times
  uint64_t old_baselines = 0;        // old_baselines() of the stored row
  uint32_t first_fence_s = 0;        // first_fence_s() of the stored row
  bool expired = false;              // KeyState has left an expired value out of `row`.
  bool left_timers = false;          // A merge has kept timers in the row, and its part brought none.
};

// Decodes a stored row. If `to_write` is false, only `name`, `row` and `present` are set.
HeldRow held_row(const RowKeyParts& parts, BytesView row_key, BytesView bytes, bool to_write);

// Returns how many times a row counts in a limit on the rows that are held at once.
constexpr size_t held_weight(BytesView row) { return 1 + row.size() / (64U << 10); }

// Returns an empty row if the row is not stored.
Row stored_row(Rows& rows, BytesView prefix, const RowName& name);

// If the first of at least kPartsWorthSearch items is absent, this search may show that all are absent.
inline constexpr size_t kPartsWorthSearch = 3;
bool has_rows_from_items_on(Rows& rows, BytesView prefix);

// If the row is a collection item, tells the index of `rows` that the item is about to become `row`.
void note_item(Rows& rows, BytesView prefix, const RowName& name, bool was_stored, const Row& row);

}  // namespace atolldb::crdt
