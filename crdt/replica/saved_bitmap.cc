#include "crdt/replica/saved_bitmap.h"

#include <algorithm>
#include <utility>

#include "crdt/deltas/extent_items.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/piece_type.h"

namespace atolldb::crdt {
namespace {

constexpr size_t kStagedExtentsMovedAtOnce = 500;

// Returns whether the key has been prepared as a bitmap, and has no bit yet.
bool shows_only_zeros(const KeyState& key) {
  const auto is_zeros = [](const Live& l) {
    return !l.is_head() && !l.value.empty() && l.value.find_first_not_of('\0') == Bytes::npos;
  };
  return key.replica().origin().has_patches && !key.string().live.empty() &&
         std::ranges::all_of(key.string().live, is_zeros);
}

// A client may create the bitmap after the first pieces have been staged. This adds a portion of those pieces
// to the string, and returns the parts that remove the portion from its layer.
std::vector<Part> take_staged_bits(const KeyState& key, uint64_t restore, const Dot& dot,
                                   ExtentWriter& string) {
  std::vector<Part> parts;
  for (LayerMark& mark : marks_of(key)) {
    if (mark.state != LayerMark::State::staged || mark.restore != restore) continue;
    const ExtentBase staged(key, {mark.layer});
    string.grow(staged.length());
    staged.walk(kFirstExtentSlot, kLastSlot, [&](const ExtentSlot& slot) {
      string.add_bits(slot.number, slot.bits());
      for (const auto& [row, value] : slot.versions.front().values)
        parts.emplace_back(Part{.name = row}).extra.insert(value);
      return parts.size() < kStagedExtentsMovedAtOnce;
    });
    if (parts.empty()) continue;
    mark.items = 0;
    parts.push_back(mark.rewritten(dot));
    break;
  }
  return parts;
}

Status add_saved_bits(const Piece& piece, ExtentWriter& string) {
  for (const PieceItem& item : piece.items) {
    if (is_length_item(item))
      string.grow(length_in(item));
    else if (end_of_item(item) <= string.length())
      string.add_bits(slot_of_item(item), plane_in(item));
    else
      return {Errc::invalid,
              "found a piece behind the bitmap's end, so a client may have deleted the earlier pieces; run "
              "the command again"};
  }
  return ok();
}

// The bits go to every layer that has their extents. If a delete races with this update, the marks make sure
// that the bits are collected.
void mark_other_layers(const KeyState& key, const ExtentString& string, Delta& delta) {
  if (!key.replica().origin().has_patches) return;
  for (const uint64_t layer : string.base().layers())
    if (layer != string.base().layers().front()) renew_mark(key, layer, {}, delta);
  unite_parts(delta);
}

Result<Mutation> unite_bitmaps(const KeyState& key, const PutBack& put, Hlc stamp, const Dot& dot) {
  const Live& winner = *std::ranges::max_element(key.string().live, {}, &Live::hlc);
  const std::optional<ExtentString> present = ExtentString::shown_by(key);
  ExtentWriter string(key, dot, std::max({stamp, winner.hlc, present ? present->base().stamp() : Hlc()}));
  if (!present) string.convert(winner.value, winner.hlc);
  std::vector<Part> taken = take_staged_bits(key, number_of_restore(key.replica(), put), dot, string);
  if (Status added = taken.empty() ? add_saved_bits(put.piece, string) : ok(); !added) return added.error();
  std::optional<Delta> delta = string.finish();
  if (delta && present) mark_other_layers(key, *present, *delta);
  if (delta && key.replica().dated()) date(key.replica(), *delta, key.deadline(), false);
  PutBackResult result = delta                 ? PutBackResult::written
                         : winner.hlc == stamp ? PutBackResult::equal
                                               : PutBackResult::differs;
  if (!taken.empty()) {
    if (!delta) delta.emplace(key.begin_delta(dot)).contexts.push_back(key.clock());
    std::ranges::move(taken, std::back_inserter(delta->parts));
    unite_parts(*delta);
    result = PutBackResult::again;
  }
  return Mutation{std::move(delta), static_cast<int64_t>(result)};
}

}  // namespace

bool goes_back_as_bitmap(const Replica& replica, const PutBack& put, Hlc now) {
  const Piece& piece = put.piece;
  if (!piece.is_bitmap || !replica.origin().has_extents || from_piece_time(piece.until_ms) <= now.wall_ms() ||
      !piece.items.front().context.empty() ||
      (piece.kind == Piece::Kind::extents && put.context_items.empty()))
    return false;
  const KeyState key(replica, piece.key, KeyState::to_read);
  return put.mode == PutBackMode::replace || key.type() == Type::none || shows_bitmap(key) ||
         shows_only_zeros(key);
}

Result<Mutation> put_back_bitmap(Replica& replica, PutBack&& put, Hlc stamp, const Dot& dot, Hlc hlc) {
  if (put.piece.kind == Piece::Kind::string) {
    Bytes value = std::move(put.piece.items.front().values.front().value);
    put.piece.kind = Piece::Kind::extents;
    put.piece.items = piece_in_extents(value).items;
    put.context_items = {SavedPortion{std::move(value), 0, true}.item()};
  }
  const KeyState key(replica, put.piece.key, KeyState::to_read);
  if (put.mode == PutBackMode::replace || key.type() == Type::none)
    return put_back_extents(replica, put, stamp, dot, hlc);
  return unite_bitmaps(key, put, stamp, dot);
}

}  // namespace atolldb::crdt
