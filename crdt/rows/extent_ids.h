#pragma once
// Names the rows of a string in extents (docs/internals/formats/row.md).
//
// The string is a sibling of the string row, its *head*, which holds no bytes. The head decides conflicts
// with other values, and has the TTL. Every change writes a new head. A head names its *layers*: the rows
// whose ids begin with the number of a conversion. Heads of the same *family* have begun with the same bytes,
// and are read as one string.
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

// Three rows describe a layer (crdt/replica/extent_layers.h). They come before all extents.
inline constexpr uint64_t kFirstLayer = uint64_t{1} << 63;
inline RowName mark_row(uint64_t layer) { return extent_row(0, layer); }
inline RowName root_row(uint64_t layer) { return extent_row(1, layer); }
inline RowName deletes_row(uint64_t layer) { return extent_row(2, layer); }
inline bool describes_layer(const RowName& row) {
  return row.tag == RowTag::extent && slot_in(row.id) >= kFirstLayer;
}
inline constexpr uint64_t kMarkDueAtOnce = 1;
// Returns whether the value only records that a string has been removed.
inline bool records_removal(const RowName& row, const Live& value) {
  return describes_layer(row) && (value.until_ms == kMarkDueAtOnce || row == deletes_row(slot_in(row.id)));
}

// Returns the name under which the change feed and the index of conflicts know the row.
inline RowName without_layer(const RowName& row) {
  return extent_row(0, slot_in(row.id) == kTailSlot || describes_layer(row) ? kReachSlot : slot_in(row.id));
}

// The first byte of a head's value keeps it from looking like a HyperLogLog. A bitmap's head repeats the
// reach, because a bit may overtake the write that has made room for it.
inline constexpr size_t kHeadBytesBeforeLayers = 13;
inline Bytes head_value(uint64_t family, uint64_t reach, const std::vector<uint64_t>& layers) {
  Bytes value(1, '\0');
  append_big_endian(value, family);
  append_big_endian(value, reach, sizeof(uint32_t));
  for (const uint64_t layer : layers) append_big_endian(value, layer);
  return value;
}
inline bool is_head_value(BytesView value) {
  return value.size() > kHeadBytesBeforeLayers &&
         (value.size() - kHeadBytesBeforeLayers) % sizeof(uint64_t) == 0;
}
inline uint64_t family_of(const Live& head) { return read_big_endian(BytesView(head.value).substr(1, 8)); }
inline uint64_t reach_of(const Live& head) {
  return std::min(read_big_endian(BytesView(head.value).substr(9, 4)), kBitmapBytesMax);
}
// The result is empty if the sibling is no head.
inline std::vector<uint64_t> layers_of(const Live& sibling) {
  std::vector<uint64_t> layers;
  for (size_t at = kHeadBytesBeforeLayers; sibling.is_head() && at < sibling.value.size();
       at += sizeof(uint64_t))
    layers.push_back(read_big_endian(BytesView(sibling.value).substr(at, sizeof(uint64_t))));
  return layers;
}
inline bool names_layer(const Live& sibling, uint64_t layer) {
  return std::ranges::count(layers_of(sibling), layer) > 0;
}
inline bool are_of_one_family(const Live& a, const Live& b) {
  return a.is_head() && b.is_head() && family_of(a) == family_of(b);
}

}  // namespace atolldb::crdt
