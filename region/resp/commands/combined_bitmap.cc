#include "region/resp/commands/combined_bitmap.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "crdt/deltas/extent_items.h"

namespace atolldb::resp {

void CombinedBitmap::add(Operation operation, const crdt::Piece& piece) {
  for (const crdt::PieceItem& item : piece.items) {
    if (crdt::is_length_item(item)) {
      length_ = std::max(length_, crdt::length_in(item));
      continue;
    }
    const uint64_t slot = crdt::slot_of_item(item);
    skip_to(operation, slot);
    next_slot_ = slot + 1;
    crdt::BitPlane bits = take(slot);
    const crdt::BitPlane other = crdt::plane_in(item);
    const auto apply = [&](auto combine) {
      std::ranges::transform(bits.words, other.words, bits.words.begin(), combine);
    };
    operation == Operation::both  ? apply(std::bit_and())
    : operation == Operation::any ? apply(std::bit_or())
                                  : apply(std::bit_xor());
    put(slot, bits);
  }
}

void CombinedBitmap::end_source(Operation operation) {
  skip_to(operation, UINT64_MAX);
  next_slot_ = 0;
}

// The source has only zeros from `next_slot_` up to this slot.
void CombinedBitmap::skip_to(Operation operation, uint64_t slot) {
  if (operation != Operation::both) return;
  for (auto at = extents_.lower_bound(next_slot_); at != extents_.end() && at->first < slot;
       at = extents_.erase(at))
    bytes_ -= crdt::kBytesOfExtentItem + at->second.size();
}

bool CombinedBitmap::invert(size_t count) {
  for (uint64_t& at = inverted_bytes_; at < length_ && count > 0; at += crdt::kExtentBytes, --count) {
    crdt::BitPlane bits = take(crdt::slot_at(at));
    for (uint64_t& word : bits.words) word = ~word;
    put(crdt::slot_at(at), crdt::BitPlane::of(bits.bytes().substr(0, length_ - at)));
  }
  return inverted_bytes_ >= length_;
}

crdt::Piece CombinedBitmap::take_items(size_t count) {
  crdt::Piece piece{.kind = crdt::Piece::Kind::extents};
  if (!std::exchange(has_given_length_, true)) piece.items.push_back(crdt::length_item(length_));
  for (auto at = extents_.begin(); at != extents_.end() && piece.items.size() < count;
       at = extents_.erase(at)) {
    bytes_ -= crdt::kBytesOfExtentItem + at->second.size();
    piece.items.push_back(crdt::item_in_slot(at->first, std::move(at->second)));
  }
  return piece;
}

Bytes CombinedBitmap::whole() const {
  Bytes value(length_, '\0');
  for (const auto& [slot, packed] : extents_) {
    const uint64_t at = crdt::offset_of_slot(slot);
    crdt::BitPlane::unpack(packed).bytes().copy(&value[at], length_ - at);
  }
  return value;
}

crdt::BitPlane CombinedBitmap::take(uint64_t slot) {
  const auto found = extents_.extract(slot);
  if (!found) return {};
  bytes_ -= crdt::kBytesOfExtentItem + found.mapped().size();
  return crdt::BitPlane::unpack(found.mapped());
}

void CombinedBitmap::put(uint64_t slot, const crdt::BitPlane& bits) {
  if (!bits.is_zero())
    bytes_ +=
        crdt::kBytesOfExtentItem + extents_.emplace_hint(extents_.end(), slot, bits.pack())->second.size();
}

}  // namespace atolldb::resp
