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
  std::map<uint64_t, BitPlane> extents;  // The key is a slot.
  std::vector<Patch> writes;             // The bytes of a write of bits are its binary digits.
  Bytes appended;
  uint64_t length = 0;
};

bool add_lost_entry(char mark, uint64_t at, BytesView bytes, LostExtents& lost) {
  const uint64_t unit = mark == 'b' ? 1 : 8;
  if (at > 8 * kBitmapBytesMax || unit * (at + bytes.size()) > 8 * kBitmapBytesMax) return false;
  if (mark == '+') {
    lost.appended += bytes;
  } else if (mark != '\0') {
    lost.writes.push_back({.from = unit * at, .to = unit * (at + bytes.size()), .bytes = Bytes(bytes)});
  } else {
    if (at % kExtentBytes + bytes.size() > kExtentBytes) return false;
    bytes.copy(lost.extents[slot_at(at)].data() + at % kExtentBytes, bytes.size());
  }
  return mark == '\0' || !bytes.empty();
}

std::optional<LostExtents> parse_lost_extents(BytesView text) {
  const auto take_decimal = [&text] {
    const BytesView digits = text.substr(0, text.find(':'));
    text.remove_prefix(std::min(text.size(), digits.size() + 1));
    return static_cast<uint64_t>(parse_integer(digits).value_or(-1));
  };
  if (text.starts_with("...,")) text.remove_prefix(4);  // This marks the first part of a larger loss.
  LostExtents lost;
  while (text.find(':') != BytesView::npos) {
    const char mark = BytesView("@+b").find(text.front()) != BytesView::npos ? text.front() : '\0';
    text.remove_prefix(mark != '\0' ? 1 : 0);
    const uint64_t at = take_decimal(), size = take_decimal();
    if (size >= text.size() || !add_lost_entry(mark, at, text.substr(0, size), lost)) return std::nullopt;
    text.remove_prefix(size + 1);
  }
  lost.length = take_decimal();
  if (lost.length > kBitmapBytesMax) return std::nullopt;
  for (const auto& [slot, bits] : lost.extents) {
    const uint64_t offset = offset_of_slot(slot);
    if (offset < lost.length) add_lost_entry('@', offset, bits.bytes().substr(0, lost.length - offset), lost);
  }
  return lost;
}

// Writes the lost bits again. The bits that they replace are in no list of conflicts, so they are journalled.
void write_again(const Patch& lost, const WriteBack& request, ExtentWriter& string, ExtentLoss& replaced) {
  Patch old{.to = std::min(lost.to, 8 * string.length()),
            .first = lost.from,
            .stamp = request.hlc,
            .dot = request.dot};
  old.bytes = string.read(lost.from / 8, bytes_for_bits(lost.to) - lost.from / 8);
  const bool has_digits = lost.bytes.size() == lost.to - lost.from;
  Bytes bytes = has_digits ? old.bytes : lost.bytes;
  for (uint64_t bit = lost.from; has_digits && bit < lost.to; ++bit) {
    char& byte = bytes[bit / 8 - lost.from / 8];
    const int mask = 0x80 >> bit % 8;
    byte = static_cast<char>(lost.bytes[bit - lost.from] == '1' ? byte | mask : byte & ~mask);
  }
  if (old.first < old.to && old.bytes != bytes && old.bytes.find_first_not_of('\0') != Bytes::npos) {
    old.bytes.resize(bytes_for_bits(old.to) - old.first / 8);
    if (!replaced.add(old)) replaced.mark_as_partial();
  }
  string.write_bits(Patch::Kind::range, lost.from, lost.to, bytes);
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
    RowName name{RowTag::extent, {}};
    row.subject.copy(name.id.data(), name.id.size());
    if (is_patch_row(name) || is_mark_row(name)) ++out.patch_count;
    const uint64_t slot = slot_in(name.id);
    if (slot >= kFirstExtentSlot && slot <= kLastSlot) ++out.extent_count;
  }
  void describe_shown(const KeyState&, Conflict&) const override {}
  // The record has only the node of the winner's dot, which is all that reports use.
  void describe_lost(JournalRecord&& record, Conflict& conflict) const override {
    PlacedItems::describe_lost(std::move(record), conflict);
    if (const NodeNumber winner = winner_of_loss(conflict); winner != NodeNumber{})
      conflict.by.emplace_back(conflict.dot).actor.node = winner;
  }

  // Lost appends go to the string's present end, and all other writes to their old places.
  Result<Mutation> write_back(Replica& replica, const WriteBack& request) const override {
    const std::optional<LostExtents> lost = parse_lost_extents(request.conflict.value);
    if (!lost) return {Errc::corrupt, "found other bytes, expected the pieces of a string in the conflict"};
    const KeyState key(replica, request.key, KeyState::to_read);
    ExtentWriter string(key, request.dot, request.hlc);
    if (Status opened = open_in_extents(key, string); !opened) return opened.error();
    ExtentLoss replaced;
    if (!lost->appended.empty()) {
      if (string.length() + lost->appended.size() > kStringBytesMax)
        return {Errc::too_large, "the lost bytes would make the string longer than " +
                                     std::to_string(kStringBytesMax) + " bytes; copy them to another key"};
      string.append(lost->appended);
    }
    for (const Patch& write : lost->writes) write_again(write, request, string, replaced);
    if (lost->appended.empty()) string.grow(lost->length);
    Mutation out{string.finish().value_or(key.begin_delta(request.dot))};
    if (out.update().contexts.empty()) out.update().contexts.push_back(key.clock());
    // A write journals the lost patches of its range, but these are restored.
    std::erase_if(out.update().parts,
                  [own = record_row(request.conflict)](const Part& part) { return part.name == own; });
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
