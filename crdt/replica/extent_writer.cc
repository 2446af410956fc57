#include "crdt/replica/extent_writer.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/causes.h"
#include "crdt/deltas/extent_items.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {
namespace {

// A key with so many layers begins a family of its own, because each layer of a family slows its reads down.
constexpr size_t kLayersOfFamilyMax = 32;
// Two busy regions would each keep winning with their own string. One of the strings therefore gets this
// lead.
constexpr uint64_t kLeadOverRivalMs = 1'000;

// The result is odd. Drafts use their provisional dots again, but not their timestamps.
uint64_t number_of_write(const Dot& dot, Hlc hlc) {
  return hash_of(to_string(dot), std::to_string(hlc.value)).low | kFirstLayer | 1;
}

// A bitmap that survives a delete unites with the next bitmap of its key, and so gains a layer. After a
// string with more layers than regions, all regions therefore derive another family.
uint64_t family_after_deletes(const KeyState& key, uint64_t family) {
  const std::vector<LayerMark> marks = marks_of(key);
  for (const LayerMark& mark : marks)
    if (std::cmp_greater(std::ranges::count(marks, mark.dots, &LayerMark::dots),
                         key.replica().origin().regions))
      family += mark.layer;
  return family;
}

// Journals the large and sparse losers without their zeros, and returns the key without them.
KeyState without_sparse_losers(const KeyState& key, Delta& delta) {
  constexpr size_t kSparseFromBytes = 64U << 10, kSparseRatio = 4;
  KeyState rest = key;
  for (const Live* head : leading_heads(key.string())) {
    const ExtentString string(key, *head);
    if (head == winning_head(key.string()) || string.length() < kSparseFromBytes ||
        string.length() > kValueBytesMax)
      continue;
    const ExtentLoss loss = loss_of_whole(key, string);
    if (loss.is_empty() || kSparseRatio * loss.record().value.size() > string.length()) continue;
    loss.journal(delta, head->until_ms);
    std::erase_if(rest.string().live, [head](const Live& l) { return are_of_one_family(l, *head); });
  }
  return rest;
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

// COPY and RESTORE add all pieces of a string within one update, so no read sees a part of them.
Result<Mutation> add_copied_extents(const KeyState& key, const Piece& piece, const Dot& dot, Hlc hlc) {
  const bool begins = is_length_item(piece.items.front());
  if (begins ? key.type() != Type::none : winning_head(key.string()) == nullptr)
    return put_back_result(PutBackResult::other_list);
  ExtentWriter string(key, dot, hlc);
  if (begins) string.begin(number_of_write(dot, hlc), hlc, kNever, false);
  if (begins) string.grow(length_in(piece.items.front()));
  if (Status added = add_extent_items(piece.items, string); !added) return added.error();
  std::optional<Delta> delta = string.finish();
  if (delta && key.replica().dated()) date(key.replica(), *delta, std::nullopt, false);
  return Mutation{std::move(delta), static_cast<int64_t>(PutBackResult::written)};
}

// Lets the writer continue a layer that has at least the items of `wanted`, and returns the layer's mark.
std::optional<LayerMark> resume_staged(const KeyState& key, const LayerMark& wanted, uint64_t family,
                                       uint64_t until_ms, ExtentWriter& string) {
  for (const LayerMark& mark : marks_of(key)) {
    const bool fits = mark.state == wanted.state &&
                      (mark.items >= wanted.items || canary("restore_skips_pieces")) &&
                      (mark.restore == wanted.restore || canary("restore_into_other_string"));
    if (const std::optional<Live> root = fits ? root_of_layer(key, mark.layer) : std::nullopt) {
      string.resume(mark.layer, family, root->hlc, until_ms);
      return mark;
    }
  }
  return std::nullopt;
}

bool is_first_head(const KeyState& key, const Live& head) {
  return root_of_layer(key, layers_of(head).front()).value_or(Live()).hlc == head.hlc;
}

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
  layer_ = canary("heads_share_layer") ? kFirstLayer : number_of_write(dot_, hlc_);
  length_ = 0;
  until_ms_ = until_ms;
  clears_ = clears;
  family_ = family;
  first_stamp_ = stamp;
  delta_.parts.push_back(new_root(layer_, dot_, stamp, hlc_));
  change(kReachSlot);
}

void ExtentWriter::resume(uint64_t layer, uint64_t family, Hlc stamp, uint64_t until_ms) {
  stored_ = ExtentString(key_, std::vector{layer});
  layer_ = layer;
  length_ = stored_.length();
  until_ms_ = until_ms;
  family_ = family;
  first_stamp_ = stamp;
  has_changes_ = true;
}

void ExtentWriter::convert(Bytes value, Hlc stamp) {
  const bool is_crowded = key_.has_item_rows() && stored_layers(key_).size() >= kLayersOfFamilyMax;
  begin(is_crowded ? number_of_write(dot_, hlc_) : hash_of(std::to_string(stamp.value), value).low, hlc_,
        until_ms_, false);
  grow(value.size());
  creates_key_ = !key_.has_value();
  if (creates_key_ && key_.has_item_rows()) family_ = family_after_deletes(key_, family_);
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
  } else if (opened.extent.end > stored_.length() || opened.stored.versions.size() > 1) {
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
  if (first_stamp_ || before != stored_.length() || canary("growth_uncovers_surplus")) return;
  const ExtentLoss surplus = surplus_of(stored_);
  surplus.journal(delta_, until_ms_);
  surplus.remove(delta_);
  LostRuns losers;
  if (!surplus.is_empty())
    stored_.walk(slot_at(before + kExtentBytes - 1), kLastSlot, [&](const ExtentSlot& slot) {
      losers.add(slot);
      // A surplus that exceeds its record stays listed, as far as the string does not reach it.
      if (offset_of_slot(slot.number) < length_)
        for (const auto& [row, dot] : slot.versions.front().values)
          delta_.parts.emplace_back(Part{.name = row}).extra.insert(dot);
      return true;
    });
  losers.journal(delta_, until_ms_);
  for (const ExtentLoss& loser : losers.all()) loser.remove(delta_);
  if (const OpenSlot& last = open(slot_at(before));
      last.extent.end > before || last.stored.versions.size() > 1)
    change(slot_at(before));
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
  writes_bytes_ = true;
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
  if (stored_.slot(slot).versions.empty()) add_parts({slot}, original);
}

// The value goes to every layer that has the slot. Each layer thus stays whole if a DEL has seen only the
// other heads.
void ExtentWriter::add_parts(const ExtentSlot& stored, Extent& extent) {
  if (stored.number >= kFirstExtentSlot) extent.end = std::min(length_, offset_of_slot(stored.number + 1));
  extent.until_ms = until_ms_;
  has_changes_ = true;
  losers_.add(stored);
  const auto awaits_tail = [this](uint64_t layer) {
    return !key_.clock().covers(key_.stored(extent_row(layer, kTailSlot)).context);
  };
  // A write in flight may still remove extents. The byte 1 in a tail makes readers search for such gaps.
  if (stored.number == kTailSlot)
    extent.overwrite(BitPlane::of(std::ranges::any_of(stored_.layers(), awaits_tail) ? "\1" : ""),
                     extent.line);
  std::map<RowName, DotSet> rows{{extent_row(layer_, stored.number), {}}};
  for (const ExtentSlot::Version& version : stored.versions)
    for (const auto& [row, dot] : version.values) rows[row].insert(dot);
  for (auto& [row, replaced] : rows) {
    Part& part =
        delta_.parts.emplace_back(part_with_value(row, {.dot = dot_, .hlc = hlc_, .value = extent.encode()}));
    part.extra = std::move(replaced);
    if (stored.number == kTailSlot) continue;  // ExtentString::measures() relies on this exact context.
    part.context = 0;
    part.extra = key_.seen_item(row, first_stamp_ ? Row() : key_.stored(row)).extra;
  }
}

void ExtentWriter::add_extents() {
  const auto is_changed = [this](uint64_t slot) { return open_.contains(slot) && open_.at(slot).is_changed; };
  // Padding follows the earlier tail, and competes with no APPEND.
  if (is_changed(kReachSlot) && !is_changed(kTailSlot) && (writes_bytes_ || stored_.has_tail()))
    change(kTailSlot) = {};
  // A concurrent APPEND changes the last extent, too. Its tail must lose if its bytes lose.
  const uint64_t last = slot_at(length_);
  if (length_ % kExtentBytes != 0 && is_changed(last) && open(last).extent.line.stamp != 0 &&
      !canary("tail_wins_without_bytes")) {
    Extent& tail = change(kTailSlot);
    tail.line = open(last).extent.line;
    tail.end = length_;
  }
  std::erase_if(open_, [](const auto& slot) { return !slot.second.is_changed; });
  for (size_t at = 0; at < converted_.size(); at += kExtentBytes)
    if (!open_.contains(slot_at(at)))
      add_original(slot_at(at), BitPlane::of(BytesView(converted_).substr(at)));
  for (; !open_.empty(); open_.erase(open_.begin()))
    add_parts(open_.begin()->second.stored, open_.begin()->second.extent);
  losers_.journal(delta_, until_ms_);
}

// Only bitmaps unite if regions create them concurrently. Other strings conflict as whole values.
Live ExtentWriter::next_head() const {
  Live head{.dot = dot_, .form = ValueForm::head, .hlc = first_stamp_.value_or(hlc_)};
  if (first_stamp_) {
    head.value = head_value(creates_key_ && writes_bytes_ ? layer_ : family_, 0, {layer_});
    return head;
  }
  const Live& winner = *winning_head(key_.string());
  const auto is_lower_rival = [&winner](const Live& l) {
    return l.is_head() && family_of(l) < family_of(winner);
  };
  const Hlc ahead = Hlc::from_wall(hlc_.wall_ms() + kLeadOverRivalMs);
  const bool leads =
      std::ranges::any_of(key_.string().live, is_lower_rival) && !canary("rival_strings_persist");
  head.hlc = leads ? ahead : std::clamp(winner.hlc, hlc_, ahead);
  head.value =
      head_value(family_of(winner), writes_bytes_ ? 0 : stored_.reach_for_head(length_), stored_.layers());
  return head;
}

// A change in place removes only the values that it has found. If it overtakes the conversion, the older
// value therefore stays visible.
void ExtentWriter::replace_values(std::optional<Live> head) {
  const bool has_rivals = !first_stamp_ && key_.string().live.size() > 1;
  Delta removal = clears_      ? key_.remove_all(dot_)
                  : has_rivals ? without_sparse_losers(key_, delta_).remove_value(dot_)
                               : key_.remove_value(dot_);
  Part& string = *find_part(removal, string_row());
  if (!first_stamp_ && !canary("early_head_removes_value")) {
    const Row found = key_.stored_string();
    string = {.name = string_row()};
    for (const Timer& timer : found.timers) string.extra.insert(timer.dot);
    for (const Live& l : found.live)
      if (find(key_.rootless_heads(), l.dot) == nullptr &&
          (l.is_head() || !canary("write_in_place_keeps_losers")))
        string.extra.insert(l.dot);
  }
  if (head) insert_sorted(string.live, std::move(*head));
  retire_layers(key_, key_.string(), removal);
  delta_.after = std::move(removal.after);
  std::ranges::move(removal.parts, std::back_inserter(delta_.parts));
}

std::optional<Delta> ExtentWriter::finish() {
  if (!has_changes_) return std::nullopt;
  add_extents();
  if (first_stamp_ || !canary("change_keeps_head")) replace_values(next_head());
  unite_parts(delta_);
  return std::move(delta_);
}

Delta ExtentWriter::finish_staged() {
  add_extents();
  if (clears_) replace_values(std::nullopt);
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

// The pieces fill a staged layer, and only the last piece adds the head. The string's family is a hash of its
// saved content, so regions that restore the same string do not conflict.
Result<Mutation> put_back_extents(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot, Hlc hlc) {
  if (!replica.origin().has_extents) return extents_need_upgrade();
  const uint64_t until_ms = from_piece_time(put.piece.until_ms);
  if (until_ms <= hlc.wall_ms()) return put_back_result(PutBackResult::expired);
  KeyState key(replica, put.piece.key, KeyState::to_read);
  if (put.piece.state == Piece::State::hidden) key.set_values_aside();
  if (put.context_items.empty()) return add_copied_extents(key, put.piece, dot, hlc);
  const SavedPortion portion = SavedPortion::of(put.context_items.front());
  const bool is_first = is_length_item(put.piece.items.front()), replaces = put.mode == PutBackMode::replace;
  const uint64_t family = hash_of("saved", portion.string).low;
  const Live* head = winning_head(key.string());
  const bool is_restored = head != nullptr && family_of(*head) == family;
  if (!replaces && key.type() != Type::none)
    return put_back_result(is_restored ? PutBackResult::equal : PutBackResult::other_list);

  // The clear of a collection may take the staged layer along, so it comes first.
  const bool has_collection = key.type() > Type::string || !key.hidden_types().empty();
  const bool clears = replaces && is_first && (portion.is_last || has_collection);
  ExtentWriter string(key, dot, hlc);
  LayerMark mark{.state = LayerMark::State::staged,
                 .restore = family + raw(replica.origin().region),
                 .items = portion.items_before};
  if (const auto staged = clears ? std::nullopt : resume_staged(key, mark, family, until_ms, string)) {
    mark = *staged;
  } else if (is_first) {
    string.begin(family, stamp, until_ms, clears);
    string.grow(length_in(put.piece.items.front()));
  } else if (is_restored && is_first_head(key, *head)) {
    return put_back_result(PutBackResult::equal);
  } else {
    return {Errc::invalid, "the node lacks the earlier pieces of the string; run the command again"};
  }
  if (Status added = add_extent_items(put.piece.items, string); !added) return added.error();
  const bool shows = portion.is_last || canary("restore_shows_beginning");
  Delta delta = shows ? string.finish().value_or(Delta()) : string.finish_staged();
  mark.layer = string.layer();
  mark.items = std::max<uint64_t>(mark.items, portion.items_before + put.piece.items.size());
  mark.due_ms = hlc.wall_ms() + kStagedLayerMs;
  if (!shows || !mark.dots.empty()) delta.parts.push_back(shows ? mark.removal() : mark.rewritten(dot));
  if (!canary("head_overtakes_pieces")) delta.after.join(mark.dots);
  unite_parts(delta);
  if ((shows || clears) && (replica.dated() || until_ms != kNever)) date(replica, delta, until_ms, false);
  return Mutation{std::move(delta), static_cast<int64_t>(PutBackResult::written)};
}

}  // namespace atolldb::crdt
