#pragma once
// Encodes a string in extents as the items of a Piece, for dumps and restores. The first item holds the
// string's length in decimal. Each further item holds one extent as a packed BitPlane, and extents of only
// zeros are omitted. An item's name is the id that its row would have in layer 0.

#include <charconv>
#include <string>

#include "crdt/base/result.h"
#include "crdt/deltas/piece.h"
#include "crdt/rows/extent_ids.h"

namespace atolldb::crdt {

// One request carries a whole string if its items have at most this many bytes, including kBytesOfExtentItem
// each.
inline constexpr size_t kPackedStringBytesMax = 30U << 20, kBytesOfExtentItem = 96;

inline Error too_many_extents() {
  return {Errc::too_large, "a bitmap of BITOP has more than " + std::to_string(kPackedStringBytesMax >> 20) +
                               " MiB without its stretches of zeros; spread the bits over several keys"};
}

inline PieceItem item_in_slot(uint64_t slot, Bytes value) {
  const RowId id = extent_row(0, slot).id;
  PieceItem item{.name = Bytes(id.data(), id.size())};
  item.values.push_back({std::move(value)});
  return item;
}
inline PieceItem length_item(uint64_t length) { return item_in_slot(kReachSlot, std::to_string(length)); }

inline uint64_t slot_of_item(const PieceItem& item) {
  RowId id{};
  item.name.copy(id.data(), id.size());
  return slot_in(id);
}
inline bool is_length_item(const PieceItem& item) { return slot_of_item(item) == kReachSlot; }
// Returns a number above kBitmapBytesMax if the item has no valid length.
inline uint64_t length_in(const PieceItem& item) {
  const Bytes& text = item.values.front().value;
  uint64_t length = UINT64_MAX;
  std::from_chars(text.data(), text.data() + text.size(), length);
  return length;
}
inline BitPlane plane_in(const PieceItem& item) { return BitPlane::unpack(item.values.front().value); }

// Returns the offset behind the extent's last byte that is not zero.
inline uint64_t end_of_item(const PieceItem& item) {
  return offset_of_slot(slot_of_item(item)) + (plane_in(item).bytes().find_last_not_of('\0') + 1);
}

// Appends the items of the bytes that a string has from `offset` on. Requires: an extent begins at `offset`.
inline void append_extent_items(std::vector<PieceItem>& items, uint64_t offset, BytesView bytes) {
  for (size_t at = 0; at < bytes.size(); at += kExtentBytes)
    if (const BitPlane plane = BitPlane::of(bytes.substr(at)); !plane.is_zero())
      items.push_back(item_in_slot(slot_at(offset + at), plane.pack()));
}

// A restore sends a large string in several portions. This record tells the receiver to which string a
// portion belongs, and where in that string's items the portion lies.
struct SavedPortion {
  Bytes string;  // This is a hash of the string's content, or any other name that no other content has.
  uint64_t items_before = 0;
  bool is_last = false;

  PieceItem item() const {
    PieceItem out;
    append_big_endian(out.name, 2 * items_before + (is_last ? 1 : 0));
    out.name += string;
    return out;
  }
  static SavedPortion of(const PieceItem& item) {
    const BytesView number = BytesView(item.name).substr(0, sizeof(uint64_t));
    return {item.name.substr(number.size()), read_big_endian(number) / 2, read_big_endian(number) % 2 == 1};
  }
};

inline Piece piece_in_extents(BytesView value) {
  Piece piece{.kind = Piece::Kind::extents, .items = {length_item(value.size())}};
  append_extent_items(piece.items, 0, value);
  return piece;
}

}  // namespace atolldb::crdt
