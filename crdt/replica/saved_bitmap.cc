#include "crdt/replica/saved_bitmap.h"

#include <algorithm>

#include "crdt/deltas/extent_items.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/piece_type.h"

namespace atolldb::crdt {
namespace {

// Bytes that a client has written as a whole win over the saved bits.
bool has_written_bytes(const std::optional<ExtentString>& present, uint64_t slot) {
  const ExtentSlot found = present ? present->slot(slot) : ExtentSlot();
  return !found.versions.empty() && found.versions.front().extent.line.stamp != 0;
}

void set_saved_bits(const PieceItem& item, ExtentWriter& string) {
  const uint64_t offset = offset_of_slot(slot_of_item(item));
  const BitPlane saved = plane_in(item);
  const Bytes present = string.read(offset, kExtentBytes);
  for (size_t at = 0; at < kExtentBytes; ++at)
    for (unsigned bit = 0, missing = static_cast<uint8_t>(saved.bytes()[at] & ~present[at]);
         missing != 0 && bit < 8; ++bit)
      if ((missing & (0x80U >> bit)) != 0)
        string.write_bits(Patch::Kind::range, 8 * (offset + at) + bit, 8 * (offset + at) + bit + 1,
                          BytesView(saved.bytes().data() + at, 1));
}

bool is_whole_string(const PutBack& put) {
  return put.piece.kind == Piece::Kind::string ||
         (is_length_item(put.piece.items.front()) && !put.context_items.empty() &&
          SavedPortion::of(put.context_items.front()).is_last);
}

}  // namespace

// All bitmaps that begin without a value have one family (ExtentWriter::convert()).
bool shows_bitmap(const KeyState& key) {
  const Live* head = winning_head(key.string());
  return head != nullptr && family_of(*head) == hash_of("0", {}).low &&
         (reach_of(*head) > 0 ||
          root_of_layer(key, layers_of(*head).front()).value_or(Live()).hlc == head->hlc);
}

std::optional<Mutation> put_back_bits(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot,
                                      Hlc hlc) {
  const uint64_t until_ms = from_piece_time(put.piece.until_ms);
  if (!replica.origin().has_extents || until_ms <= hlc.wall_ms()) return std::nullopt;
  const KeyState key(replica, put.piece.key, KeyState::to_read);
  const bool begins = key.type() == Type::none;
  if ((put.mode == PutBackMode::replace && key.holds_any_value()) ||
      !(begins ? is_whole_string(put) : shows_bitmap(key)))
    return std::nullopt;
  const Piece saved = put.piece.kind == Piece::Kind::string
                          ? piece_in_extents(put.piece.items.front().values.front().value)
                          : put.piece;
  const std::optional<ExtentString> present = ExtentString::shown_by(key);
  const Hlc latest = begins ? stamp : std::max(stamp, winning_head(key.string())->hlc);
  ExtentWriter string(key, dot, latest);
  if (begins) string.convert({}, Hlc());
  for (const PieceItem& item : saved.items) {
    const uint64_t end = is_length_item(item) ? length_in(item) : end_of_item(item);
    if (end > kBitmapBytesMax) return std::nullopt;
    string.grow(end);
    if (!is_length_item(item) && !has_written_bytes(present, slot_of_item(item)))
      set_saved_bits(item, string);
  }
  std::optional<Delta> delta = string.finish();
  if (!delta && begins) return std::nullopt;
  if (!delta)
    return Mutation{
        .count = static_cast<int64_t>(latest == stamp ? PutBackResult::equal : PutBackResult::differs)};
  if (replica.dated() || (begins && until_ms != kNever))
    date(replica, *delta, begins ? until_ms : key.deadline(), false);
  return Mutation{std::move(delta), static_cast<int64_t>(PutBackResult::written)};
}

}  // namespace atolldb::crdt
