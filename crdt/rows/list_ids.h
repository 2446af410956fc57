#pragma once
// The row ids of a list's items, whose order is the order of the list (docs/internals/formats/row.md):
//
//   position 12 | number of the node that chose the position 2 | hash of the position 2   (big-endian)
//
// Concurrent writers are different nodes, so they never choose the same id. The hash serves the code that
// samples a collection by the last bytes of its row ids (crdt/replica/item_counts.h).

#include <cstdint>

#include "crdt/base/int128.h"
#include "crdt/base/prng.h"
#include "crdt/rows/row_key.h"

namespace atolldb::crdt {

using ListPosition = Uint128;
inline constexpr ListPosition kListEnd = ListPosition{1} << 96;  // Every position lies below it.
inline constexpr ListPosition kListMiddle = kListEnd / 2;
// The distance between two items that are pushed one after the other. Insertions use this room.
inline constexpr ListPosition kListGap = ListPosition{1} << 40;

inline RowId list_id(ListPosition position, NodeNumber node) {
  const uint64_t hash = Prng(static_cast<uint64_t>(position ^ position >> 40)).next();
  Uint128 bits = position << 32 | uint32_t{raw(node)} << 16 | (hash & UINT16_MAX);
  RowId id;
  for (size_t i = id.size(); i-- > 0; bits >>= 8) id[i] = static_cast<char>(bits);
  return id;
}

inline ListPosition list_position(const RowId& id) {
  Uint128 bits = 0;
  for (const char byte : id) bits = bits << 8 | static_cast<uint8_t>(byte);
  return bits >> 32;
}

// The id of an imported item, of which only the index in its list is known. Later pushes go before and
// behind such items. Requires: the index is below 2^54.
inline RowId imported_list_id(uint64_t index) {
  return list_id(kListMiddle + index * kListGap, NodeNumber{});
}

}  // namespace atolldb::crdt
