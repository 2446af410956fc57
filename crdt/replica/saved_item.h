#pragma once
// The *exact* form of an item, which backups of format 4 hold (docs/internals/backup.md). It lists the item's
// values with their expiry times in such an order that a read returns, at any later time, the first value
// that has not expired.

#include <optional>
#include <vector>

#include "crdt/replica/piece_type.h"

namespace atolldb::crdt {

struct SavedItem {
  // A sibling that needs pieces of its own, because it is large or follows a large value.
  struct Further {
    PieceItem item;
    PieceExpiry expiry;
    std::optional<Dot> head;  // If this is set, the bytes are in the extents of this head.
  };
  PieceItem item;
  std::vector<Further> further = {};
};

// Returns what the key holds of an item, with the expiry times that count. Long strings stay heads.
Row row_to_save(const KeyState& key, Type type, const RowName& name);
// Returns the expiry time of the key's shown pieces.
uint64_t deadline_to_save(const KeyState& key);
// Returns the key with only those heads of the family that last as long as `head`.
KeyState family_until_end_of(const KeyState& key, const Live& head);
// `until_ms` is the expiry time of the item's piece. Requires: the row has a live dot.
SavedItem save_item(const KeyState& key, Type type, Row&& row, uint64_t until_ms);
// Returns whether the row has the value to which save_item() has given this timestamp.
bool has_further_sibling(const KeyState& key, Type type, Row row, Hlc stamp);

// Returns the expiry time that a timer gives to all items of the key, if that is certain without a walk.
std::optional<uint64_t> common_timer_of(const KeyState& key);
// Returns whether the key's changed items and its expiry time suffice to update an exact copy of the key.
bool is_described_by_items(const KeyState& key);

}  // namespace atolldb::crdt
