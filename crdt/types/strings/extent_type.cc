// Implements the interfaces of crdt/replica/data_type.h and piece_type.h for the extents of strings. The
// conflicts of an extent depend on other rows, so crdt/replica/extent_losses.h lists and journals them.
#include <map>

#include "crdt/deltas/extent_items.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/piece_type.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/registers/register_conflicts.h"
#include "crdt/types/strings/strings.h"

namespace atolldb::crdt::strings {
namespace {

struct LostExtents {
  std::map<uint64_t, std::vector<std::pair<size_t, BytesView>>> runs;  // The key is a slot.
  uint64_t length = 0;
};

std::optional<LostExtents> parse_lost_extents(BytesView text) {
  const auto take_decimal = [&text] {
    const BytesView digits = text.substr(0, text.find(':'));
    text.remove_prefix(std::min(text.size(), digits.size() + 1));
    return static_cast<uint64_t>(parse_integer(digits).value_or(-1));
  };
  if (text.starts_with("...,")) text.remove_prefix(4);  // This marks the first part of a larger loss.
  LostExtents lost;
  while ((lost.length = take_decimal()) <= kBitmapBytesMax) {
    if (text.empty()) return lost;
    const uint64_t offset = lost.length, size = take_decimal();
    if (size >= text.size() || offset % kExtentBytes + size > kExtentBytes) break;
    lost.runs[slot_at(offset)].emplace_back(offset % kExtentBytes, text.substr(0, size));
    text.remove_prefix(size + 1);
  }
  return std::nullopt;
}

class ExtentType final : public PlacedItems {
 public:
  constexpr ExtentType() : PlacedItems(RowTag::extent) {}

  Part remove_row(const KeyState& key, const RowName& name, const Row& row, const Dot&,
                  std::vector<Part>&) const override {
    return key.seen_item(name, row);
  }
  void inspect(Row&& row, size_t, Inspection& out) const override {
    for (const Live& l : row.live) out.extent_hash += hash_of(row.subject, l.value).low;
    const uint64_t slot = slot_of_item({.name = std::move(row.subject)});
    if (slot >= kFirstExtentSlot && slot <= kLastSlot) ++out.extent_count;
  }
  void describe_shown(const KeyState&, Conflict&) const override {}

  // Each lost extent replaces the present one, which goes to the journal because no list of conflicts shows
  // it.
  Result<Mutation> write_back(Replica& replica, const WriteBack& request) const override {
    const std::optional<LostExtents> lost = parse_lost_extents(request.conflict.value);
    if (!lost) return {Errc::corrupt, "found other bytes, expected the pieces of a string in the conflict"};
    const KeyState key(replica, request.key, KeyState::to_read);
    ExtentWriter string(key, request.dot, request.hlc);
    if (Status opened = open_in_extents(key, string); !opened) return opened.error();
    ExtentLoss replaced;
    const uint64_t length_before = string.length();
    string.grow(lost->length);
    for (const auto& [slot, runs] : lost->runs) {
      const uint64_t offset = offset_of_slot(slot);
      if (offset >= lost->length) break;
      BitPlane bits;
      for (const auto& [at, run] : runs) run.copy(bits.data() + at, run.size());
      if (const BitPlane old = BitPlane::of(string.read(offset, kExtentBytes));
          !old.is_zero() && old.words != bits.words) {
        ExtentSlot::Version version{{}, request.dot, request.hlc, {}};
        version.extent.overwrite(old, {});
        version.extent.end = std::min(length_before, offset + kExtentBytes);
        replaced.add(slot, version);
      }
      string.write(offset, bits.bytes().substr(0, lost->length - offset));
    }
    Mutation out{string.finish().value_or(key.begin_delta(request.dot))};
    if (out.update().contexts.empty()) out.update().contexts.push_back(key.clock());
    replaced.journal(out.update(), key.deadline());
    drop_extent_losses(key, {request.conflict}, request.dot, out);
    finish_write_back(key, request, {}, out);
    return out;
  }
};

class ExtentPieces final : public PieceType {
 public:
  Status check(const PieceItem& item) const override {
    const uint64_t slot = slot_of_item(item);
    const bool is_valid = item.values.size() == 1 && item.name == item_in_slot(slot, {}).name &&
                          (slot == kReachSlot ? length_in(item) <= kBitmapBytesMax
                                              : slot != kTailSlot && slot <= kLastSlot &&
                                                    plane_in(item).pack() == item.values.front().value);
    return is_valid ? ok()
                    : Status(Errc::invalid, "found other bytes, expected the length or a piece of a string");
  }
  RowName row_of(BytesView item_name) const override {
    return extent_row(0, slot_of_item({.name = Bytes(item_name)}));
  }
  Row held(const KeyState& key, const RowName& name) const override {
    return extent_item_row(key, slot_in(name.id));
  }
  ItemContent content_of(Row&& row, KeyView) const override {
    ItemContent content{{.name = std::move(row.subject)}, {}};
    content.item.values.push_back({std::move(row.live.front().value), row.live.front().hlc.value});
    return content;
  }
  // The item of the length has the string's timestamp, which every write changes.
  void add_dependent_rows(const KeyState&, std::vector<RowName>& rows) const override {
    rows.push_back(extent_row(0, kReachSlot));
  }
  // put_back_extents() writes these pieces.
  size_t add_missing(const KeyState&, WantedItem&, std::vector<Part>&) const override { return 0; }
};

constexpr ExtentType kExtentInstance;
constexpr ExtentPieces kExtentPiecesInstance;

}  // namespace

constinit const CollectionType& kExtentType = kExtentInstance;
constinit const PieceType& kExtentPieces = kExtentPiecesInstance;

}  // namespace atolldb::crdt::strings
