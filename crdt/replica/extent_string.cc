#include "crdt/replica/extent_string.h"

#include <algorithm>
#include <map>
#include <string>
#include <tuple>

#include "crdt/base/canary.h"

namespace atolldb::crdt {
namespace {

constexpr size_t kSlotsReadAtOnceMax = 64;

bool is_earlier_sibling(const Live& a, const Live& b) {
  return std::tie(a.hlc, a.dot) < std::tie(b.hlc, b.dot);
}

Row row_of_slot_item(uint64_t slot, Live&& value) {
  const RowId id = extent_row(0, slot).id;
  Row row{.subject = Bytes(id.data(), id.size())};
  row.live.push_back(std::move(value));
  return row;
}

Row row_of_extent_item(const ExtentSlot& slot, uint64_t length) {
  const BitPlane bits = slot.bits(length);
  return bits.is_zero() ? Row() : row_of_slot_item(slot.number, {.value = bits.pack()});
}

}  // namespace

void ExtentSlot::add(const RowName& row, const Live& value) {
  Extent extent = Extent::decode(value.value);
  if (number == kTailSlot && canary("longest_append_wins")) extent.line = {};
  auto at = std::ranges::find_if(versions,
                                 [&](const Version& one) { return !one.extent.line.wins_over(extent.line); });
  if (at == versions.end() || at->extent.line != extent.line)
    at = versions.insert(at, {std::move(extent), value.dot, value.hlc, {}});
  else if (!canary("extents_not_joined"))
    at->extent.join(extent);
  if (std::tie(at->hlc, at->dot) < std::tie(value.hlc, value.dot))
    std::tie(at->hlc, at->dot) = std::tie(value.hlc, value.dot);
  at->values.emplace_back(row, value.dot);
  // Every other value of the first line includes the original bytes, so a later join does not miss them.
  if (versions.size() < 2 || versions.front().extent.lacks_original || !versions.back().extent.is_original())
    return;
  std::ranges::copy(versions.back().values, std::back_inserter(versions.front().values));
  versions.pop_back();
}

BitPlane ExtentSlot::bits(uint64_t length) const {
  if (versions.empty() || length <= offset_of_slot(number)) return {};
  BitPlane plane = versions.front().extent.bits();
  std::fill(plane.data() + std::min<uint64_t>(kExtentBytes, length - offset_of_slot(number)),
            plane.data() + kExtentBytes, '\0');
  return plane;
}

const Live* winning_head(const Row& string) {
  const auto winner = std::ranges::max_element(string.live, is_earlier_sibling);
  return winner != string.live.end() && winner->is_head() ? &*winner : nullptr;
}

std::vector<const Live*> leading_heads(const Row& string) {
  std::vector<const Live*> heads;
  for (const Live& l : string.live) {
    const auto beats_it = [&l](const Live& other) {
      return are_of_one_family(l, other) && is_earlier_sibling(l, other);
    };
    if (l.is_head() && std::ranges::none_of(string.live, beats_it)) heads.push_back(&l);
  }
  return heads;
}

std::vector<uint64_t> stored_layers(const KeyRows& key) {
  std::vector<uint64_t> layers;
  const auto visit = [&layers](BytesView row_key, BytesView row) {
    if (holds_live(row)) layers.push_back(layer_in(name_in(row_key).id));
    return !holds_live(row);
  };
  for (size_t searches = 0; searches == layers.size(); ++searches) {
    const RowId after = extent_row(layers.empty() ? 0 : layers.back(), UINT64_MAX).id;
    key.walk_items(RowTag::extent, {after.data(), after.size()}, std::cref(visit));
  }
  return layers;
}

ExtentString::ExtentString(const KeyState& key, const Live& head) : key_(&key), layers_{layer_of(head)} {
  for (const Live& other : key.string().live)
    if (other.dot != head.dot && are_of_one_family(head, other) && !canary("layer_of_winner_alone"))
      layers_.push_back(layer_of(other));
}

std::optional<ExtentString> ExtentString::shown_by(const KeyState& key) {
  const Live* head = winning_head(key.string());
  return head != nullptr ? std::optional(ExtentString(key, *head)) : std::nullopt;
}

uint64_t ExtentString::length() const {
  if (!length_) length_ = std::max(slot(kReachSlot).end(), slot(kTailSlot).end());
  return *length_;
}

ExtentSlot ExtentString::slot(uint64_t number) const {
  ExtentSlot merged{number};
  for (const uint64_t layer : layers_)
    if (const std::optional<Row> row = key_->get(extent_row(layer, number)))
      for (const Live& value : row->live) merged.add(extent_row(layer, number), value);
  return merged;
}

// Walks cannot be nested, so each round reads a few rows of every layer.
void ExtentString::walk(uint64_t first, uint64_t last,
                        const std::function<bool(const ExtentSlot&)>& visit) const {
  for (size_t at_once = 2; first <= last; at_once = std::min(2 * at_once, kSlotsReadAtOnceMax)) {
    std::map<uint64_t, ExtentSlot> slots;
    uint64_t complete = last;
    for (const uint64_t layer : layers_) {
      size_t left = at_once;
      const auto add = [&](BytesView row_key, BytesView bytes) {
        const RowName name = name_in(row_key);
        const uint64_t number = slot_in(name.id);
        for (const Row row = decode_stored(name, bytes); const Live& value : row.live)
          slots.try_emplace(number, ExtentSlot{number}).first->second.add(name, value);
        if (--left == 0) complete = number;
        return left > 0;
      };
      key_->walk_items_between(RowTag::extent, extent_row(layer, first).id, extent_row(layer, complete).id,
                               false, std::cref(add));
    }
    for (const auto& [number, merged] : slots)
      if (number <= complete && !visit(merged)) return;
    first = complete + 1;
  }
}

// The last extent can have surplus bytes, too. They stay in their row after the losing tail has been removed.
void ExtentString::walk_surplus(const std::function<bool(const ExtentSlot&)>& visit) const {
  walk(slot_at(length()), kLastSlot, [&](const ExtentSlot& one) {
    const bool is_surplus =
        offset_of_slot(one.number) >= length() ||
        (one.bits(length()).words != one.bits().words && slot(kTailSlot).versions.size() > 1);
    return !is_surplus || visit(one);
  });
}

bool ExtentString::has_surplus() const {
  bool found = false;
  walk_surplus([&found](const ExtentSlot&) { return !(found = true); });
  return found;
}

Bytes ExtentString::bytes(uint64_t offset, uint64_t count) const {
  if (count == 0 || offset >= length()) return {};
  Bytes out(std::min(count, length() - offset), '\0');
  walk(slot_at(offset), slot_at(offset + out.size() - 1), [&](const ExtentSlot& one) {
    const uint64_t begin = offset_of_slot(one.number), from = std::max(begin, offset);
    one.bits().bytes().copy(&out[from - offset], out.size() - (from - offset), from - begin);
    return true;
  });
  return out;
}

KeyState with_expanded_heads(const KeyState& key, uint64_t bytes_max) {
  KeyState expanded = key;
  std::erase_if(expanded.string().live, std::mem_fn(&Live::is_head));
  for (const Live* head : leading_heads(key.string())) {
    const ExtentString string(key, *head);
    const bool wins = head == winning_head(key.string());
    if (!wins && string.length() > kValueBytesMax) continue;
    Live value = *head;
    value.form = ValueForm::expanded;
    value.value =
        string.bytes(0, wins && string.length() > bytes_max ? kWholeStringBytesMax : kValueBytesMax);
    insert_sorted(expanded.string().live, std::move(value));
  }
  return expanded;
}

Type dumped_type(const KeyState& key) {
  const std::optional<ExtentString> string = ExtentString::shown_by(key);
  return string && string->length() > kWholeStringBytesMax ? Type::extents : key.type();
}

Row extent_item_row(const KeyState& key, uint64_t slot) {
  const Live& head = *winning_head(key.string());
  const ExtentString string(key, head);
  if (slot != kReachSlot) return row_of_extent_item(string.slot(slot), string.length());
  return row_of_slot_item(slot, {.hlc = head.hlc, .value = std::to_string(string.length())});
}

void walk_extent_items(const KeyState& key, uint64_t first,
                       const std::function<bool(const RowName&, Row&&)>& visit) {
  if (first == kReachSlot && !visit(extent_row(0, first), extent_item_row(key, first))) return;
  const ExtentString string(key, *winning_head(key.string()));
  string.walk(std::max(first, kFirstExtentSlot), slot_at(string.length()), [&](const ExtentSlot& slot) {
    return visit(extent_row(0, slot.number), row_of_extent_item(slot, string.length()));
  });
}

}  // namespace atolldb::crdt
