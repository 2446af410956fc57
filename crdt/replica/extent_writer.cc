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

// The result is odd. It depends on the timestamp, because drafts use their provisional dots again.
uint64_t number_of_write(const Dot& dot, Hlc hlc) {
  return hash_of(to_string(dot), std::to_string(hlc.value)).low | kFirstLayer | 1;
}

// Returns the timestamp of the sibling's start value.
Hlc start_of_sibling(const KeyState& key, const Live& sibling) {
  if (!sibling.is_head()) return sibling.hlc;
  Hlc latest;
  for (const ExtentString string(key, sibling); const uint64_t layer : string.base().layers())
    latest = std::max(latest, root_of_layer(key, layer).value_or(Live()).hlc);
  return latest;
}

// Two busy regions may each show their own string, and must not remove each other's. A change therefore keeps
// the rivals that have begun later.
DotSet later_rivals(const KeyState& key) {
  const Live& winner = *winning_head(key.string());
  const auto rank = [&key](const Live& l) {
    return std::pair(start_of_sibling(key, l), l.is_head() ? family_of(l) : 0);
  };
  DotSet rivals;
  for (const Live& l : key.string().live)
    if (!are_of_one_family(l, winner) && rank(winner) < rank(l) && !canary("rivals_drop_each_other"))
      rivals.insert(l.dot);
  return rivals;
}

Live stub_of(const Live& whole, uint64_t family) {
  return {.dot = whole.dot,
          .superseded = true,
          .form = ValueForm::head,
          .hlc = whole.hlc,
          .value = head_value(family, 0, {kNoLayer}, true)};
}

// Journals the large and sparse losers without their zeros, and returns the key without those losers and
// without the siblings in `kept`.
KeyState without_sparse_losers(const KeyState& key, const DotSet& kept, Delta& delta) {
  constexpr size_t kSparseFromBytes = 64U << 10, kSparseRatio = 4;
  KeyState rest = key;
  std::erase_if(rest.string().live, [&kept](const Live& l) { return kept.contains(l.dot); });
  for (const Live* head : leading_heads(key.string())) {
    const ExtentString string(key, *head);
    if (head == winning_head(key.string()) || kept.contains(head->dot) ||
        string.length() < kSparseFromBytes || string.length() > kValueBytesMax)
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

uint64_t number_of_saved_string(const PutBack& put) {
  return hash_of("saved", SavedPortion::of(put.context_items.front()).string).low;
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
  if (begins) string.begin(length_in(piece.items.front()), hlc, kNever, false);
  if (Status added = add_extent_items(piece.items, string); !added) return added.error();
  std::optional<Delta> delta = string.finish();
  if (delta && key.replica().dated()) date(key.replica(), *delta, std::nullopt, false);
  return Mutation{std::move(delta), static_cast<int64_t>(PutBackResult::written)};
}

// Lets the writer continue a layer that has at least the items of `wanted`, and returns the layer's mark.
std::optional<LayerMark> resume_staged(const KeyState& key, const LayerMark& wanted, uint64_t saved,
                                       uint64_t until_ms, ExtentWriter& string) {
  for (const LayerMark& mark : marks_of(key)) {
    const bool fits = mark.state == wanted.state &&
                      (mark.items >= wanted.items || canary("restore_skips_pieces")) &&
                      (mark.restore == wanted.restore || canary("restore_into_other_string"));
    if (const std::optional<Live> root = fits ? root_of_layer(key, mark.layer) : std::nullopt) {
      string.resume(mark, *root, saved, until_ms);
      return mark;
    }
  }
  return std::nullopt;
}

// Returns the root of the layer into which a restore has put the saved string, if the head has such a layer.
std::optional<Live> root_of_restore(const KeyState& key, const Live& head, uint64_t saved) {
  for (const ExtentString string(key, head); const uint64_t layer : string.base().layers())
    if (std::optional<Live> root = root_of_layer(key, layer);
        root && (family_of(head) == saved || source_in(*root).saved == saved))
      return root;
  return std::nullopt;
}

}  // namespace

// Nodes learn of a new format at different times, so a string that has patches keeps getting patches.
ExtentWriter::ExtentWriter(const KeyState& key, const Dot& dot, Hlc hlc)
    : key_(key),
      dot_(dot),
      hlc_(hlc),
      uses_patches_(key.replica().origin().has_patches ||
                    std::ranges::any_of(key.string().live, may_have_patches)),
      stored_(ExtentString::shown_by(key).value_or(ExtentString(key, std::vector<uint64_t>()))),
      length_(stored_.length()),
      delta_(key.begin_delta(dot)) {
  delta_.contexts.push_back(key.clock());
  const Live* head = winning_head(key.string());
  if (head != nullptr) family_ = family_of(*head);
  // Surviving bits have no root, so their next change begins a layer beside them.
  if (stored_.base().layers().empty()) {
    open_layer(hlc, key.deadline(), {});
    return;
  }
  layer_ = stored_.base().layers().front();
  base_ = std::make_unique<BaseWriter>(key, stored_.base(), layer_, hlc, key.deadline(),
                                       BaseWriter::Purpose::change, delta_);
}

void ExtentWriter::open_layer(Hlc of_start, uint64_t until_ms, const LayerSource& source) {
  layer_ = canary("heads_share_layer") ? kFirstLayer : number_of_write(dot_, hlc_);
  delta_.parts.assign(1, new_root(layer_, dot_, of_start, hlc_, source));
  const auto purpose = source.values.empty() ? BaseWriter::Purpose::start : BaseWriter::Purpose::copy;
  base_ = std::make_unique<BaseWriter>(key_, ExtentBase(key_, {}), layer_, hlc_, until_ms, purpose, delta_);
}

void ExtentWriter::begin(uint64_t length, Hlc stamp, uint64_t until_ms, bool clears, uint64_t saved) {
  stored_ = ExtentString(key_, std::vector<uint64_t>());
  open_layer(stamp, until_ms, {uses_patches_ ? saved : 0});
  base_->grow(length);
  length_ = length;
  family_ = uses_patches_ ? family_of_value({}) : saved != 0 ? saved : layer_;
  first_stamp_ = stamp;
  clears_ = clears;
  has_changes_ = true;
}

// If the layer was begun without patches, its mark lacks the hashes of the first items.
void ExtentWriter::resume(const LayerMark& mark, const Live& root, uint64_t saved, uint64_t until_ms) {
  layer_ = mark.layer;
  stored_ = ExtentString(key_, std::vector{layer_});
  delta_.parts.clear();
  base_ = std::make_unique<BaseWriter>(key_, stored_.base(), layer_, hlc_, until_ms,
                                       BaseWriter::Purpose::start, delta_);
  length_ = base_->length();
  uses_patches_ = source_in(root).saved != 0;
  family_ = uses_patches_ ? family_of_value({}) : saved;
  content_ = mark.content;
  first_stamp_ = root.hlc;
  has_changes_ = true;
}

// No other region can delete a value of this draft without seeing the root, so such a value needs no stub.
// A short value gets none, because a concurrent APPEND rewrites it whole, and would count as a delete.
void ExtentWriter::convert(Bytes value, Hlc stamp) {
  family_ = uses_patches_ && !canary("equal_starts_are_rivals")
                ? family_of_value(value)
                : hash_of(std::to_string(stamp.value), value).low;
  LayerSource source;
  // The eviction of a whole value leaves no fence, so the copy must not depend on that value (rule 107).
  const bool needs_stubs = uses_patches_ && (!key_.replica().origin().fences_replacements(key_.name()) ||
                                             canary("cached_copy_has_stub"));
  for (const Live& l : key_.string().live) {
    if (!needs_stubs || value.size() <= kWholeStringBytesMax || l.is_head() || l.value != value ||
        key_.replica().is_provisional(l.dot))
      continue;
    source.values.insert(l.dot);
    stubs_.push_back(stub_of(l, family_));
  }
  open_layer(stamp == Hlc() ? hlc_ : stamp, key_.deadline(), source);
  length_ = value.size();
  base_->start_with(std::move(value));
  first_stamp_ = hlc_;
  creates_key_ = !key_.has_value();
}

void ExtentWriter::add_original(uint64_t slot, const BitPlane& bits) {
  if (!base_->add_original(slot, bits)) return;
  if (uses_patches_) content_ += hash_of_extent(slot, bits);
  has_changes_ = true;
}

// Bytes that a program before format 16 has written stay. Only a patch can undo the patch of a cleared bit.
void ExtentWriter::add_bits(uint64_t slot, const BitPlane& bits) {
  const uint64_t offset = offset_of_slot(slot);
  const BitPlane missing = bits.without(BitPlane::of(stored_.bytes(offset, kExtentBytes)));
  const ExtentSlot found = stored_.base().slot(slot);
  if (missing.is_zero() || (!found.versions.empty() && found.versions.front().extent.line.stamp != 0)) return;
  for (const Patch& patch : stored_.overlay().shown_between(8 * offset, 8 * offset + kExtentBits))
    if (patch.is_bit() && (missing.bytes()[patch.from / 8 - offset] & 0x80 >> patch.from % 8) != 0)
      write_bits(Patch::Kind::range, patch.from, patch.to, "\xff");
  base_->grow(length_);
  base_->set_bits(slot, missing);
  has_changes_ = has_added_bits_ = true;
}

void ExtentWriter::join_family(uint64_t family) { family_ = family - content_; }

Bytes ExtentWriter::read(uint64_t offset, size_t count) {
  Bytes out = uses_patches_ && !first_stamp_ ? stored_.bytes(offset, count) : base_->read(offset, count);
  out.resize(count);
  patches_.apply(offset, out);
  return out;
}

void ExtentWriter::grow(uint64_t length) {
  if (length <= length_) return;
  length_ = length;
  has_changes_ = true;
  if (!uses_patches_) base_->grow(length);
}

// Returns whether the write needs no range, because it is a start value or only makes room. A write makes
// room if it puts zeros over unwritten zeros, up to the string's end or beyond.
bool ExtentWriter::prepare(uint64_t offset, BytesView bytes) {
  const uint64_t end = offset + bytes.size();
  if (!uses_patches_ || end < length_) return false;
  const auto are_zeros = [](BytesView some) { return some.find_first_not_of('\0') == BytesView::npos; };
  if (creates_key_ && offset == 0 && length_ == 0) {
    family_ = family_of_value(bytes);
    base_->start_with(Bytes(bytes));
  } else if (are_zeros(bytes) && are_zeros(read(offset, length_ - std::min(length_, offset))) &&
             stored_.overlay().visit_between(8 * offset, 8 * end, [](Patch&&) { return false; })) {
    patches_.add(Patch::Kind::growth, 8 * end - 1, 8 * end, bytes.substr(0, 1));
  } else {
    return false;
  }
  grow(end);
  return has_changes_ = true;
}

void ExtentWriter::append(BytesView bytes) {
  if (length_ == 0 && prepare(0, bytes)) return;
  has_wide_writes_ = true;
  uses_patches_ ? patches_.add(Patch::Kind::append, 8 * length_, 8 * (length_ + bytes.size()), bytes)
                : base_->append(bytes);
  grow(length_ + bytes.size());
}

void ExtentWriter::write(uint64_t offset, BytesView bytes) {
  if (!prepare(offset, bytes)) write_bits(Patch::Kind::range, 8 * offset, 8 * (offset + bytes.size()), bytes);
}

void ExtentWriter::write_bits(Patch::Kind kind, uint64_t from, uint64_t to, BytesView bytes) {
  grow(bytes_for_bits(to));
  has_changes_ = true;
  const bool is_bit = kind == Patch::Kind::range && to - from == 1;
  const bool is_one = (bytes.front() & 0x80 >> from % 8) != 0;
  has_wide_writes_ = has_wide_writes_ || to - from > 1;
  if (is_bit) kind = is_one ? Patch::Kind::set_bit : Patch::Kind::clear_bit;
  if (uses_patches_) {
    const bool is_start = kind == Patch::Kind::range && stored_.length() == 0 && base_->length() == 0;
    return patches_.add(kind, from, to, bytes, is_start ? Patch::Role::start : Patch::Role::plain);
  }
  is_bit ? base_->set_bit(from, is_one) : base_->write(from / 8, bytes);
}

// Without patches, only bitmaps unite if regions create them concurrently, and their heads repeat the length,
// because a bit may overtake the write that has made room for it.
Live ExtentWriter::next_head() const {
  Live head{.dot = dot_, .form = ValueForm::head, .hlc = first_stamp_.value_or(hlc_)};
  const uint64_t family = creates_key_ && base_->writes_bytes() ? layer_ : family_ + content_;
  if (first_stamp_) {
    head.value = head_value(family, 0, {layer_}, uses_patches_);
    return head;
  }
  const ExtentBase& base = stored_.base();
  std::vector<uint64_t> layers = base.layers();
  if (layers.empty()) layers.push_back(layer_);
  for (const uint64_t layer : stored_.rootless_layers())
    if (key_.awaits_heads() || has_surviving_bits(key_, layer) ||
        std::ranges::count(marks_of(key_), layer, &LayerMark::layer) > 0)
      layers.push_back(layer);
  const uint64_t reach = uses_patches_ || base.has_tail() ? base.reach_of_heads() : length_;
  if (key_.string().live.size() > 1)
    head.hlc = std::max(hlc_, Hlc{winning_head(key_.string())->hlc.value + 1});
  head.value = head_value(family, base_->writes_bytes() ? 0 : reach, layers, uses_patches_);
  return head;
}

Live ExtentWriter::with_flags(Live head) const {
  if (family_of(head) == family_of_value({}) && (has_wide_writes_ || (!first_stamp_ && !shows_bitmap(key_))))
    head.value.front() |= kHasWideWrites;
  return head;
}

// A change in place removes only the values that it has found. If it overtakes the conversion, the older
// value therefore stays visible.
void ExtentWriter::replace_values(std::optional<Live> head) {
  const bool has_siblings = !first_stamp_ && key_.string().live.size() > 1;
  const DotSet kept = has_siblings ? later_rivals(key_) : DotSet();
  Delta removal = clears_        ? key_.remove_all(dot_)
                  : has_siblings ? without_sparse_losers(key_, kept, delta_).remove_value(dot_)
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
  for (const Live& l : key_.string().live) {
    if (kept.contains(l.dot)) let_stand(string, l.dot);
    // Another region may be converting an equal start value, and needs its stub.
    if (has_siblings && l.is_head() && family_of(l) == family_ && layers_of(l).empty() &&
        reach_of(l) > kWholeStringBytesMax && !key_.replica().is_provisional(l.dot))
      stubs_.push_back(stub_of(l, family_));
  }
  for (Live& stub : stubs_) insert_sorted(string.live, std::move(stub));
  if (head) insert_sorted(string.live, std::move(*head));
  retire_layers(key_, key_.string(), removal);
  delta_.after.join(removal.after);
  std::ranges::move(removal.parts, std::back_inserter(delta_.parts));
}

std::optional<Delta> ExtentWriter::finish() {
  if (!has_changes_) return std::nullopt;
  base_->finish();
  // A patch marks the layer, so that added bits are collected if they race with a delete.
  const bool needs_mark = has_added_bits_ && uses_patches_ && patches_.empty();
  if (needs_mark || length_ > std::max({stored_.length(), base_->length(), patches_.length()}))
    patches_.add(Patch::Kind::growth, 8 * length_ - 1, 8 * length_, Bytes(1, '\0'));
  if (!patches_.empty()) patches_.finish(key_, stored_, layer_, hlc_, delta_);
  if (first_stamp_ || !canary("change_keeps_head")) replace_values(with_flags(next_head()));
  unite_parts(delta_);
  return std::move(delta_);
}

Delta ExtentWriter::finish_staged() {
  base_->finish();
  if (clears_) replace_values(std::nullopt);
  unite_parts(delta_);
  return std::move(delta_);
}

Delta ExtentWriter::finish_as_sibling() {
  delta_.parts.emplace_back(Part{.name = string_row()}).live.push_back(next_head());
  return finish_staged();
}

Result<Mutation> store_extents(const KeyState& key, const std::vector<PieceItem>& items, bool clears,
                               const Dot& dot, Hlc hlc) {
  if (!key.replica().origin().has_extents) return extents_need_upgrade();
  if (items.empty() || !is_length_item(items.front()))
    return {Errc::invalid, "found no length, expected a whole string in pieces"};
  for (const PieceItem& item : items)
    if (Status valid = piece_type(Type::extents).check(item); !valid) return valid.error();
  ExtentWriter string(key, dot, hlc);
  string.begin(length_in(items.front()), hlc, kNever, clears);
  if (Status added = add_extent_items(items, string); !added) return added.error();
  return Mutation{string.finish(), 1};
}

uint64_t number_of_restore(const Replica& replica, const PutBack& put) {
  return number_of_saved_string(put) + raw(replica.origin().region);
}

// The pieces fill a staged layer, and only the last piece adds the head. The string's family is a hash of its
// content, so regions that restore the same string do not conflict. A bitmap joins the other bitmaps, and
// a hidden string stays a rival even of an equal value.
Result<Mutation> put_back_extents(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot, Hlc hlc) {
  if (!replica.origin().has_extents) return extents_need_upgrade();
  const uint64_t until_ms = from_piece_time(put.piece.until_ms);
  if (until_ms <= hlc.wall_ms()) return put_back_result(PutBackResult::expired);
  const KeyState key(replica, put.piece.key, KeyState::to_read);
  const bool is_hidden = put.piece.state == Piece::State::hidden;
  if (put.context_items.empty()) return add_copied_extents(key, put.piece, dot, hlc);
  const SavedPortion portion = SavedPortion::of(put.context_items.front());
  const bool is_first = is_length_item(put.piece.items.front()), replaces = put.mode == PutBackMode::replace;
  const uint64_t saved = number_of_saved_string(put);
  const Live* head = winning_head(key.string());
  const std::optional<Live> restored = head != nullptr ? root_of_restore(key, *head, saved) : std::nullopt;
  if (!replaces && !is_hidden && key.type() != Type::none)
    return put_back_result(restored ? PutBackResult::equal : PutBackResult::other_list);

  // The clear of a collection may take the staged layer along, so it comes first.
  const bool has_collection = key.type() > Type::string || !key.hidden_types().empty();
  const bool clears = replaces && is_first && (portion.is_last || has_collection);
  ExtentWriter string(key, dot, hlc);
  LayerMark mark{.state = LayerMark::State::staged,
                 .restore = number_of_restore(replica, put),
                 .items = portion.items_before};
  if (const auto staged = clears ? std::nullopt : resume_staged(key, mark, saved, until_ms, string)) {
    mark = *staged;
  } else if (is_first) {
    string.begin(length_in(put.piece.items.front()), stamp, until_ms, clears, saved);
  } else if (head != nullptr &&
             (restored ? restored->hlc == head->hlc : put.piece.is_bitmap && head->hlc == stamp)) {
    return put_back_result(PutBackResult::equal);
  } else {
    return {Errc::invalid, "the node lacks the earlier pieces of the string; run the command again"};
  }
  if (Status added = add_extent_items(put.piece.items, string); !added) return added.error();
  const bool shows = portion.is_last || canary("restore_shows_beginning");
  if (is_hidden || put.piece.is_bitmap) string.join_family(is_hidden ? saved : family_of_value({}));
  Delta delta = !shows      ? string.finish_staged()
                : is_hidden ? string.finish_as_sibling()
                            : string.finish().value_or(Delta());
  mark.layer = string.layer();
  mark.content = string.content();
  mark.items = std::max<uint64_t>(mark.items, portion.items_before + put.piece.items.size());
  mark.due_ms = hlc.wall_ms() + kStagedLayerMs;
  if (!shows || !mark.dots.empty()) delta.parts.push_back(shows ? mark.removal() : mark.rewritten(dot));
  if (!canary("head_overtakes_pieces")) delta.after.join(mark.dots);
  unite_parts(delta);
  if ((shows || clears) && (replica.dated() || until_ms != kNever))
    date(replica, delta, until_ms, is_hidden && key.has_value());
  return Mutation{std::move(delta), static_cast<int64_t>(PutBackResult::written)};
}

}  // namespace atolldb::crdt
