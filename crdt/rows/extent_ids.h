#pragma once
// Names the rows of a string in extents (docs/internals/formats/row.md).
//
// A long string is stored in *extents* of 1 KiB, one in each row. The key's string row holds only a *head*: a
// sibling without the string's bytes. The head has the string's TTL, and competes with concurrent values like
// any other sibling. Every change writes a new head.
//
// A string begins with a *start value*, such as the value of a SET. The rows that derive from one start value
// form a *layer*, and their ids begin with the layer's number. A head lists its layers. Heads whose start
// values have the same hash form a *family*, and reads merge a family's layers into one string. In row order,
// a layer's extents are followed by its *patches*, which hold the changes that are not yet part of the
// extents.
//
// Outside a replica, the rows of all layers appear as layer 0.

#include <array>
#include <bit>

#include "crdt/base/big_endian.h"
#include "crdt/bits/extent.h"
#include "crdt/rows/row.h"

namespace atolldb::crdt {

// The first half of a row's id is its layer, and the second half is its *slot*. The first two slots hold no
// bytes of the string. They record two ends, the *reach* and the *tail*, of which the larger is the string's
// length.
inline constexpr uint64_t kReachSlot = 0;  // Writes at an offset raise this end, which merges by its maximum.
inline constexpr uint64_t kTailSlot = 1;   // APPEND raises this end, and one of concurrent tails wins.
inline constexpr uint64_t kFirstExtentSlot = 2;

constexpr uint64_t slot_at(uint64_t offset) { return kFirstExtentSlot + offset / kExtentBytes; }
constexpr uint64_t offset_of_slot(uint64_t slot) { return (slot - kFirstExtentSlot) * kExtentBytes; }
inline constexpr uint64_t kLastSlot = slot_at(kBitmapBytesMax);

inline RowName extent_row(uint64_t layer, uint64_t slot) {
  return {RowTag::extent, std::bit_cast<RowId>(std::array{std::byteswap(layer), std::byteswap(slot)})};
}
inline uint64_t layer_in(const RowId& id) { return read_big_endian({id.data(), 8}); }
inline uint64_t slot_in(const RowId& id) { return read_big_endian({id.data() + 8, 8}); }

// The slot of a patch (crdt/replica/extent_patch.h) has the fields 001, shape 3, region 8, bit 33 and 17 bits
// of a timestamp. The slot of an append has 01, run 32 and 30 bits for its offset + 1.
inline constexpr uint64_t kFirstPatchSlot = uint64_t{1} << 61, kFirstRunSlot = uint64_t{1} << 62,
                          kLastPatchSlot = INT64_MAX, kPatchSlotsOfBit = 1U << 17;
constexpr uint64_t area_slot(uint64_t shape, uint64_t region, uint64_t bit) {
  return kFirstPatchSlot | shape << 58 | region << 50 | bit * kPatchSlotsOfBit;
}
constexpr uint64_t shape_in(uint64_t slot) { return slot >> 58 & 7; }
constexpr uint16_t region_in(uint64_t slot) { return slot >> 50 & 0xff; }
constexpr uint64_t cut_slot(uint32_t run) { return kFirstRunSlot | uint64_t{run} << 30; }
constexpr uint64_t append_slot(uint32_t run, uint64_t bit) { return cut_slot(run) + 1 + bit / 8; }
constexpr uint32_t run_in(uint64_t slot) { return static_cast<uint32_t>(slot >> 30); }
constexpr uint64_t bit_of_patch(uint64_t slot) {
  if (slot >= kFirstRunSlot) return 8 * (slot - std::min(slot, append_slot(run_in(slot), 0)));
  return (slot - area_slot(shape_in(slot), region_in(slot), 0)) / kPatchSlotsOfBit;
}
inline constexpr uint64_t kLastSetBitSlot = area_slot(1, 0, 0) - 1;
inline bool is_patch_row(const RowName& row) {
  return row.tag == RowTag::extent && slot_in(row.id) >= kFirstPatchSlot && slot_in(row.id) <= kLastPatchSlot;
}

// Each layer has up to three rows of metadata: its mark, its root, and the record of its deletes
// (crdt/replica/extent_layers.h). These rows sort before all extents.
inline constexpr uint64_t kFirstLayer = uint64_t{1} << 63;
inline RowName mark_row(uint64_t layer) { return extent_row(0, layer); }
inline RowName root_row(uint64_t layer) { return extent_row(1, layer); }
inline RowName deletes_row(uint64_t layer) { return extent_row(2, layer); }
inline bool describes_layer(const RowName& row) {
  return row.tag == RowTag::extent && slot_in(row.id) >= kFirstLayer;
}
inline bool is_mark_row(const RowName& row) { return describes_layer(row) && layer_in(row.id) == 0; }
// These values are the due times of marks in the expiry index. With kMarkDueInTurn, the other regions leave
// the work to the topology's first region.
inline constexpr uint64_t kMarkDueAtOnce = 1, kMarkDueInTurn = 2;
// Returns whether the value only records that a string has been removed.
inline bool records_removal(const RowName& row, const Live& value) {
  return describes_layer(row) && (value.until_ms <= kMarkDueInTurn || row == deletes_row(slot_in(row.id)));
}

// Returns the name under which the change feed and the index of conflicts know the row.
inline RowName without_layer(const RowName& row) {
  if (is_patch_row(row)) return extent_row(0, slot_at(bit_of_patch(slot_in(row.id)) / 8));
  return extent_row(0, slot_in(row.id) == kTailSlot || describes_layer(row) ? kReachSlot : slot_in(row.id));
}

// The first byte of a head's value says whether its layers may have patches. The string is at least as long
// as the head's reach.
inline constexpr size_t kHeadBytesBeforeLayers = 13;
inline constexpr uint64_t kNoLayer = 0;  // This number fills the list of a head without layers.
inline Bytes head_value(uint64_t family, uint64_t reach, const std::vector<uint64_t>& layers,
                        bool has_patches = false) {
  Bytes value(1, has_patches ? '\1' : '\0');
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
  std::erase(layers, kNoLayer);
  return layers;
}
inline bool may_have_patches(const Live& sibling) {
  return sibling.is_head() && (sibling.value.front() & 1) != 0;
}
// This flag of a head's first byte says that a string of zeros has had a write of more than one bit.
inline constexpr char kHasWideWrites = 2;
// When the first change copies a whole value into extents, it shrinks that value to a *stub*: a head without
// layers that keeps the value's dot. A concurrent delete of the value therefore removes the stub, which
// invalidates the copy. No read shows a stub, and a stub never expires.
inline bool is_stub(const Live& sibling) { return sibling.superseded && sibling.is_head(); }
inline bool names_layer(const Live& sibling, uint64_t layer) {
  return std::ranges::count(layers_of(sibling), layer) > 0;
}
inline bool any_head_names(const std::vector<Live>& siblings, uint64_t layer) {
  return std::ranges::any_of(siblings, [layer](const Live& l) { return names_layer(l, layer); });
}
inline bool are_of_one_family(const Live& a, const Live& b) {
  return a.is_head() && b.is_head() && family_of(a) == family_of(b);
}

}  // namespace atolldb::crdt
