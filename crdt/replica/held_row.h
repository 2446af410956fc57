#pragma once
// A row that was read in order to be changed, with what the replica must know of its stored state to write it
// back.

#include <optional>

#include "crdt/rows/row.h"
#include "crdt/rows/rows.h"

namespace atolldb::crdt {

struct HeldRow {
  RowName name;
  Bytes row_key;
  Row row;
  bool present = false;          // in the store
  bool changed = false;          // in its live dots or baselines
  std::optional<Digest> digest;  // as stored
  DotSet context_before;
  uint64_t first_deadline = kNever;  // as stored
  uint64_t old_baselines = 0;        // as stored
  bool expired = false;              // in a KeyState: an expired value was left out
  bool left_timers = false;          // the values that its timers name are gone, or have not arrived
};

// Decodes a stored row. Without `to_write`, only `name`, `row` and `present` are set.
HeldRow held_row(const RowKeyParts& parts, BytesView row_key, BytesView bytes, bool to_write);

// Returns an empty row if the row is not stored.
Row stored_row(Rows& rows, BytesView prefix, const RowName& name);

// Tells `rows` what a row is about to become, if the row is an item.
void note_item(Rows& rows, BytesView prefix, const RowName& name, bool was_stored, const Row& row);

}  // namespace atolldb::crdt
