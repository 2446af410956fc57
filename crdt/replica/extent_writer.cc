#include "crdt/replica/extent_writer.h"

#include <algorithm>
#include <set>
#include <string>

#include "crdt/base/canary.h"
#include "crdt/base/causes.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

// The result is odd. Drafts use their provisional dots again, but not their timestamps.
uint64_t number_of_write(const Dot& dot, Hlc hlc) {
  return hash_of(to_string(dot), std::to_string(hlc.value)).low | 1;
}

Status add_extent_items(std::span<const PieceItem> items, ExtentWriter& string) {
  uint64_t previous = kTailSlot;
  for (const PieceItem& item : items.subspan(is_length_item(items.front()) ? 1 : 0)) {
    const uint64_t slot = slot_of_item(item);
    if (slot <= std::exchange(previous, slot) || end_of_item(item) > string.length())
      return {Errc::invalid,
              "found a piece out of order or behind the string's end, expected ascending offsets below " +
                  std::to_string(string.length())};
    string.add_original(slot, plane_in(item));
  }
  return ok();
}

Error extents_need_upgrade() {
  return {cause::kNeedsUpgrade, "strings can be stored in pieces once all nodes run version 0.6 or later"};
}

Mutation put_back_result(PutBackResult result) { return {.count = static_cast<int64_t>(result)}; }

}  // namespace

ExtentWriter::ExtentWriter(const KeyState& key, const Dot& dot, Hlc hlc)
    : key_(key),
      dot_(dot),
      hlc_(hlc),
      line_{hlc.value, raw(key.replica().origin().region)},
      stored_(ExtentString::shown_by(key).value_or(ExtentString(key, std::vector<uint64_t>()))),
      layer_(stored_.layers().empty() ? 0 : stored_.layers().front()),
      length_(stored_.length()),
      until_ms_(key.deadline()),
      delta_(key.begin_delta(dot)) {
  delta_.contexts.push_back(key.clock());
}

void ExtentWriter::begin(uint64_t family, Hlc stamp, uint64_t until_ms, bool clears) {
  stored_ = ExtentString(key_, std::vector<uint64_t>());
  layer_ = canary("heads_share_layer") ? 1 : number_of_write(dot_, hlc_);
  length_ = 0;
  until_ms_ = until_ms;
  clears_ = clears;
  head_ = Live{.dot = dot_, .form = ValueForm::head, .hlc = stamp, .value = head_value(family, layer_)};
  change(kReachSlot);
}

void ExtentWriter::convert(Bytes value, Hlc stamp) {
  begin(hash_of(std::to_string(stamp.value), value).low, hlc_, until_ms_, false);
  grow(value.size());
  converted_ = std::move(value);
  has_changes_ = false;
}

ExtentWriter::OpenSlot& ExtentWriter::open(uint64_t slot) {
  const auto [at, is_new] = open_.try_emplace(slot);
  OpenSlot& opened = at->second;
  if (!is_new) return opened;
  opened.stored = stored_.slot(slot);
  if (!opened.stored.versions.empty()) opened.extent = opened.stored.versions.front().extent;
  if (slot < kFirstExtentSlot) return opened;
  if (offset_of_slot(slot) < converted_.size()) {
    opened.extent.overwrite(BitPlane::of(BytesView(converted_).substr(offset_of_slot(slot))), {});
  } else if (opened.stored.versions.empty()) {
    opened.extent.lacks_original = true;
  } else if (opened.extent.end > stored_.length()) {
    const BitPlane shown = opened.stored.bits(stored_.length());
    if (shown.words != opened.extent.bits().words) opened.extent.overwrite(shown, line_);
  }
  return opened;
}

Extent& ExtentWriter::change(uint64_t slot) {
  OpenSlot& opened = open(slot);
  has_changes_ = true;
  if (std::exchange(opened.is_changed, true)) return opened.extent;
  // The bytes behind the string's end are lost now.
  if (slot == slot_at(stored_.length()) && opened.extent.end > stored_.length() &&
      length_ == stored_.length())
    surplus_of(stored_).journal(delta_, until_ms_);
  return opened.extent;
}

Bytes ExtentWriter::read(uint64_t offset, size_t count) {
  Bytes out;
  for (uint64_t at = offset; out.size() < count; at = offset + out.size())
    out += open(slot_at(at)).extent.bits().bytes().substr(at % kExtentBytes, count - out.size());
  return out;
}

// The longer string must not uncover the surplus of a losing APPEND.
void ExtentWriter::lengthen(uint64_t length) {
  const uint64_t before = std::exchange(length_, length);
  if (head_ || before != stored_.length() || canary("growth_uncovers_surplus")) return;
  const ExtentLoss surplus = surplus_of(stored_);
  surplus.journal(delta_, until_ms_);
  surplus.remove(delta_);
  if (!surplus.is_empty())
    stored_.walk(slot_at(before + kExtentBytes - 1), kLastSlot, [this](const ExtentSlot& slot) {
      for (const ExtentLoss& loser : losers_in(slot)) {
        loser.journal(delta_, until_ms_);
        loser.remove(delta_);
      }
      // A surplus that exceeds its record stays listed, as far as the string does not reach it.
      if (offset_of_slot(slot.number) < length_)
        for (const auto& [row, dot] : slot.versions.front().values)
          delta_.parts.emplace_back(Part{.name = row}).extra.insert(dot);
      return true;
    });
  if (open(slot_at(before)).extent.end > before) change(slot_at(before));
}

void ExtentWriter::grow(uint64_t length) {
  if (length <= length_) return;
  lengthen(length);
  change(kReachSlot).end = length;
}

void ExtentWriter::append(BytesView bytes) {
  lengthen(length_ + bytes.size());
  Extent& tail = change(kTailSlot);
  tail.line = line_;
  tail.end = length_;
  write(length_ - bytes.size(), bytes);
}

void ExtentWriter::write(uint64_t offset, BytesView bytes) {
  while (!bytes.empty()) {
    Extent& extent = change(slot_at(offset));
    BitPlane bits = extent.bits();
    const size_t copied =
        bytes.copy(bits.data() + offset % kExtentBytes, kExtentBytes - offset % kExtentBytes);
    extent.overwrite(bits, canary("range_write_keeps_line") ? extent.line : line_);
    bytes.remove_prefix(copied);
    offset += copied;
  }
}

// A lane belongs to a layer, too, because a region may have flipped the bit in an earlier life of the key.
void ExtentWriter::set_bit(uint64_t bit, bool value) {
  const uint64_t lane = layer_ + (canary("regions_share_lane") ? 0 : 2 * uint64_t{line_.region});
  change(slot_at(bit / 8)).set_bit(bit % (8 * kExtentBytes), value, lane);
}

void ExtentWriter::add_original(uint64_t slot, const BitPlane& bits) {
  if (bits.is_zero()) return;
  Extent original;
  original.overwrite(bits, {});
  if (head_) return add_parts({slot}, original);
  const Extent& held = open(slot).extent;
  if (!held.lacks_original) return;
  if (held.line == original.line) return change(slot).join(original);
  change(slot).lacks_original = false;
  original.end = std::min(length_, offset_of_slot(slot + 1));
  ExtentLoss overwritten(slot);
  overwritten.add(slot, {std::move(original), dot_, hlc_, {}});
  overwritten.journal(delta_, until_ms_);
}

// The value goes to every layer that has the slot. Each layer thus stays whole if a DEL has seen only the
// other heads.
void ExtentWriter::add_parts(const ExtentSlot& stored, Extent& extent) {
  if (stored.number >= kFirstExtentSlot) extent.end = std::min(length_, offset_of_slot(stored.number + 1));
  extent.until_ms = until_ms_;
  for (const ExtentLoss& loser : losers_in(stored)) loser.journal(delta_, until_ms_);
  std::set<RowName> rows{extent_row(layer_, stored.number)};
  for (const ExtentSlot::Version& version : stored.versions)
    for (const auto& [row, dot] : version.values) rows.insert(row);
  for (const RowName& row : rows) {
    Part& part = delta_.parts.emplace_back(key_.seen_item(row, head_ ? Row() : key_.stored(row)));
    part.live.push_back({.dot = dot_, .hlc = hlc_, .value = extent.encode()});
    part.subject.assign(row.id.data(), row.id.size());
  }
}

// A conversion clears no items, because the head of an orphan may still be on its way.
void ExtentWriter::add_head() {
  Delta removal = clears_ ? key_.remove_all(dot_) : key_.remove_value(dot_);
  if (head_) insert_sorted(find_part(removal, string_row())->live, *head_);
  remove_layers_of_heads(key_, key_.string(), removal);
  delta_.after = std::move(removal.after);
  std::ranges::move(removal.parts, std::back_inserter(delta_.parts));
}

// A write replaces the losing values, which could otherwise show after the string has expired. A value with
// the string's expiry time stays, because the head may have its TTL from that value.
void ExtentWriter::journal_other_values() {
  if (!value_type().in_conflict(key_) || canary("write_in_place_keeps_losers")) return;
  const Live& winner = *winning_head(key_.string());
  const auto goes = [&](const Live& l) {
    return l.dot != winner.dot && !are_of_one_family(l, winner) &&
           (until_ms_ == kNever || l.until_ms != until_ms_);
  };
  Row totals;
  for (const HeldRow& total : key_.totals()) {
    std::ranges::copy(total.row.live, std::back_inserter(totals.live));
    if (std::ranges::any_of(total.row.live, goes))
      delta_.parts.push_back(
          data_type(RowTag::total).remove_row(key_, total.name, total.row, dot_, delta_.parts));
  }
  Delta removal = key_.begin_delta(dot_);
  Part& kept = removal.parts.emplace_back(key_.seen_part(string_row(), key_.string()));
  Part string{.name = string_row()};  // This part names single values, so all timers stay.
  const std::vector<const Live*> leaders = leading_heads(key_.string());
  for (const Live& l : key_.string().live) {
    const auto leader =
        std::ranges::find_if(leaders, [&l](const Live* head) { return are_of_one_family(l, *head); });
    goes(leader != leaders.end() ? **leader : l) ? static_cast<void>(string.extra.insert(l.dot))
                                                 : let_stand(kept, l.dot);
  }
  if (string.extra.empty()) return;
  remove_layers_of_heads(key_, key_.string(), removal);
  for (const KeyState expanded = with_expanded_heads(key_, 0); const Live& l : expanded.string().live)
    if (string.extra.contains(l.dot))
      delta_.parts.push_back(journal_part(dot_, value_type().record(totals, l)));
  *find_part(removal, string_row()) = std::move(string);
  std::ranges::move(removal.parts, std::back_inserter(delta_.parts));
}

std::optional<Delta> ExtentWriter::finish() {
  if (!has_changes_) return std::nullopt;
  // A concurrent APPEND changes the last extent, too. Its tail must lose if its bytes lose.
  if (const auto last = open_.find(slot_at(length_));
      length_ % kExtentBytes != 0 && last != open_.end() && last->second.is_changed &&
      last->second.extent.line.stamp != 0 && key_.replica().origin().regions > 1 &&
      !canary("tail_wins_without_bytes")) {
    Extent& tail = change(kTailSlot);
    tail.line = last->second.extent.line;
    tail.end = length_;
  }
  std::erase_if(open_, [](const auto& slot) { return !slot.second.is_changed; });
  for (size_t at = 0; at < converted_.size(); at += kExtentBytes)
    if (!open_.contains(slot_at(at)))
      add_original(slot_at(at), BitPlane::of(BytesView(converted_).substr(at)));
  for (; !open_.empty(); open_.erase(open_.begin()))
    add_parts(open_.begin()->second.stored, open_.begin()->second.extent);
  if (head_)
    add_head();
  else
    journal_other_values();
  unite_parts(delta_);
  return std::move(delta_);
}

Result<Mutation> store_extents(const KeyState& key, const std::vector<PieceItem>& items, bool clears,
                               const Dot& dot, Hlc hlc) {
  if (!key.replica().origin().has_extents) return extents_need_upgrade();
  if (items.empty() || !is_length_item(items.front()))
    return {Errc::invalid, "found no length, expected a whole string in pieces"};
  for (const PieceItem& item : items)
    if (Status valid = piece_type(Type::extents).check(item); !valid) return valid.error();
  ExtentWriter string(key, dot, hlc);
  string.begin(number_of_write(dot, hlc), hlc, kNever, clears);
  string.grow(length_in(items.front()));
  if (Status added = add_extent_items(items, string); !added) return added.error();
  return Mutation{string.finish(), 1};
}

// A restored string's family is a hash of its saved content. An interrupted restore can thus continue its own
// string, and never adds bytes to another string. Without that hash, the caller has just begun the string
// itself.
Result<Mutation> put_back_extents(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot, Hlc hlc) {
  if (!replica.origin().has_extents) return extents_need_upgrade();
  const uint64_t until_ms = from_piece_time(put.piece.until_ms);
  if (until_ms <= hlc.wall_ms()) return put_back_result(PutBackResult::expired);
  const KeyState key(replica, put.piece.key, KeyState::to_read);
  const bool is_first = is_length_item(put.piece.items.front()), replaces = put.mode == PutBackMode::replace;
  const bool begins = is_first && (replaces || key.type() == Type::none),
             is_named = !put.context_items.empty();
  const uint64_t family =
      is_named ? hash_of("saved", put.context_items.front().name).low : number_of_write(dot, hlc);
  const Live* head = winning_head(key.string());
  const bool continues =
      head != nullptr &&
      (is_named ? family_of(*head) == family || canary("restore_into_other_string") : !is_first);
  if (!begins && !continues) return put_back_result(PutBackResult::other_list);

  ExtentWriter string(key, dot, hlc);
  if (begins) string.begin(family, stamp, until_ms, replaces);
  if (begins) string.grow(length_in(put.piece.items.front()));
  if (Status added = add_extent_items(put.piece.items, string); !added) return added.error();
  std::optional<Delta> delta = string.finish();
  if (!delta) return put_back_result(PutBackResult::equal);
  if (begins && (replica.dated() || until_ms != kNever)) date(replica, *delta, until_ms, false);
  return Mutation{std::move(delta), static_cast<int64_t>(PutBackResult::written)};
}

}  // namespace atolldb::crdt
