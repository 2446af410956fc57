#pragma once
// Names the rows of a string in extents (docs/internals/formats/row.md).
//
// Such a string is a sibling of the string row, its *head*, which holds no bytes. The head decides conflicts
// with other values, and has the TTL. It names its *layer*: the rows whose ids begin with a number that no
// other head has. Heads of the same *family* have begun with the same bytes, and are read as one string.
//
// Outside a replica, the rows of all layers appear as layer 0.

#include <array>
#include <bit>

#include "crdt/base/big_endian.h"
#include "crdt/bits/extent.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

// The rest of a row's id is its *slot*. The string's length is the larger `end` of the first two slots.
inline constexpr uint64_t kReachSlot = 0;  // Writes at an offset raise this end, which merges by its maximum.
inline constexpr uint64_t kTailSlot = 1;   // APPEND raises this end, and one of concurrent tails wins.
inline constexpr uint64_t kFirstExtentSlot = 2;

constexpr uint64_t slot_at(uint64_t offset) { return kFirstExtentSlot + offset / kExtentBytes; }
constexpr uint64_t offset_of_slot(uint64_t slot) { return (slot - kFirstExtentSlot) * kExtentBytes; }
inline constexpr uint64_t kLastSlot = slot_at(kBitmapBytesMax);

inline RowName extent_row(uint64_t layer, uint64_t slot) {
  return {RowTag::extent,
          std::bit_cast<RowId>(std::array{__builtin_bswap64(layer), __builtin_bswap64(slot)})};
}
inline uint64_t layer_in(const RowId& id) { return read_big_endian({id.data(), 8}); }
inline uint64_t slot_in(const RowId& id) { return read_big_endian({id.data() + 8, 8}); }
// Returns the name under which the change feed and the index of conflicts know the row.
inline RowName without_layer(const RowName& row) {
  return extent_row(0, slot_in(row.id) == kTailSlot ? kReachSlot : slot_in(row.id));
}

// The first byte of a head's value keeps it from looking like a HyperLogLog.
inline constexpr size_t kHeadValueBytes = 17;
inline Bytes head_value(uint64_t family, uint64_t layer) {
  Bytes value(1, '\0');
  append_big_endian(value, family);
  append_big_endian(value, layer);
  return value;
}
inline uint64_t family_of(const Live& head) { return read_big_endian(BytesView(head.value).substr(1, 8)); }
inline uint64_t layer_of(const Live& head) { return read_big_endian(BytesView(head.value).substr(9)); }
inline bool are_of_one_family(const Live& a, const Live& b) {
  return a.is_head() && b.is_head() && family_of(a) == family_of(b);
}

}  // namespace atolldb::crdt
