#pragma once
// The items of one list as rows, and the parts that change them. Only the files of this folder include this
// header.

#include <functional>
#include <optional>
#include <vector>

#include "crdt/rows/list_ids.h"
#include "crdt/types/lists/lists.h"
#include "crdt/types/registers/placed_items.h"

namespace atolldb::crdt::lists {

// A live item as a walk finds it. The views last until the visitor returns.
struct Item {
  RowName name;
  BytesView row;    // encoded
  BytesView value;  // of the winning sibling
  Hlc hlc;          // likewise
  Dot dot;
};

// Visits the live items from one end, until the visitor returns false. The visitor must not begin a walk.
// A walk can resume at the row id `cursor`, which it visits again only from the right.
void walk(const KeyRows& key, End from, const std::function<bool(const Item&)>& visit, BytesView cursor = {});
// Does the same from the left, behind the row id `after`.
void walk_behind(const KeyRows& key, BytesView after, const std::function<bool(const Item&)>& visit);
// Walks from the nearer end. Returns nothing if the index lies beyond an end.
std::optional<RowName> row_at(const KeyRows& key, int64_t index);

// The items of a range in a list of `length` items.
struct Span {
  uint64_t first = 0, size = 0;
};
Span span_of(const Range& range, uint64_t length);

// Returns the part that adds an item. No other update has written the row, so the part needs no context.
Part new_item(const RowName& name, const Writing& by, BytesView value);
// Returns the part that removes the item, and journals the values that a read does not show (rule 6).
Part remove_item(const KeyState& key, const RowName& name, const Row& row, const Dot& dot,
                 std::vector<Part>& journal);
// Returns the update that gives the item this one value, whether or not the item exists.
Delta overwrite_item(const KeyState& key, const Writing& by, const RowName& name, BytesView value);

}  // namespace atolldb::crdt::lists
