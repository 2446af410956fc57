// A *put-back* restores one *piece* of a backup: a string, or a batch of a collection's items. The numbered
// rules are those of docs/internals/backup.md. Their executable form is tests/model/backup_model.py.
#include <algorithm>
#include <map>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/base/decimal.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "crdt/replica/saved_bitmap.h"
#include "crdt/replica/saved_item.h"
#include "crdt/rows/list_ids.h"

namespace atolldb::crdt {

namespace {

// Timestamps may be at most this far ahead, because until then the value beats all concurrent writes.
constexpr uint64_t kStampAheadMaxMs = uint64_t{24} * 3'600'000;

Status check_piece(const Piece& piece) {
  if (Status checked = check_key(piece.key); !checked) return checked;
  if (!piece.is_restorable())
    return {Errc::invalid, "lost values, and hidden values without their expiry times, cannot be put back"};
  if (piece.kind != Piece::Kind::map && has_field_ttls(piece))
    return {Errc::invalid, "only the fields of a hash can have TTLs of their own"};
  const size_t items_max = piece.kind == Piece::Kind::string ? 1 : kPieceItemsMax;
  if (piece.items.empty() || piece.items.size() > items_max)
    return {Errc::invalid, "found " + std::to_string(piece.items.size()) + " items, expected 1 to " +
                               std::to_string(items_max) + " in one put-back"};
  for (const PieceItem& item : piece.items) {
    if (Status checked = piece_type(static_cast<Type>(piece.kind)).check(item); !checked) return checked;
    if (!item.expiries.empty() && item.expiries.size() < item.value_count())
      return {Errc::invalid, "found " + std::to_string(item.expiries.size()) +
                                 " expiry times, expected one for each of the " +
                                 std::to_string(item.value_count()) + " values"};
  }
  if (piece.is_bitmap &&
      (!piece.is_string() || piece.state != Piece::State::shown || piece.items.front().values.size() > 1))
    return {Errc::invalid, "only a winning string without siblings can be put back as a bitmap"};
  return ok();
}

Result<Hlc> stamp_of(const PieceValue& value, const PutBack& put, Hlc now) {
  const uint64_t wall_ms = value.stamp == 0 ? put.time_ms : Hlc{value.stamp}.wall_ms();
  if (value.stamp == 0 && put.time_ms == 0)
    return {Errc::invalid, "a value has no timestamp, and the put-back names no time"};
  if (wall_ms > now.wall_ms() + kStampAheadMaxMs)
    return {Errc::invalid, "a value's timestamp, " + std::to_string(wall_ms) +
                               " ms after 1970, is more than a day ahead of this node's clock"};
  if (canary("put_back_with_fresh_stamps")) return now;
  return value.stamp == 0 ? Hlc::from_wall(wall_ms) : Hlc{value.stamp};
}

// Each value keeps its timestamp (rule 1), raised if needed so that siblings keep their order under new dots.
Result<std::vector<Live>> values_of(PieceItem& item, const PutBack& put, const Dot& dot, Hlc now) {
  std::vector<Live> out(item.value_count(), {.dot = dot});
  for (size_t i = 0; i < out.size(); ++i) {
    const PieceExpiry expiry = expiry_of(put.piece, item, canary("put_back_with_one_expiry") ? 0 : i);
    out[i].until_ms = from_piece_time(expiry.key_ms);
    out[i].field_until_ms = from_piece_time(expiry.field_ms);
  }
  for (size_t i = item.values.size(); i-- > 0;) {
    const Result<Hlc> stamp = stamp_of(item.values[i], put, now);
    if (!stamp) return stamp.error();
    out[i].hlc = i + 1 < out.size() ? std::max(*stamp, Hlc{out[i + 1].hlc.value + 1}) : *stamp;
    out[i].value = std::move(item.values[i].value);
    // The flag covers a whole piece, whose other items may be text or may have no siblings.
    out[i].is_copied_sum = put.piece.has_copied_sums && (put.piece.kind == Piece::Kind::string ||
                                                         (out.size() > 1 && Decimal::parse(out[i].value)));
  }
  std::erase_if(out, [&](const Live& l) { return std::min(l.until_ms, l.field_until_ms) <= now.wall_ms(); });
  return out;
}

// The unexpired values do not include the expired totals. If such a total still counts, its TTL has been
// extended, so it must get no baseline.
Result<NamedContext> unexpired_totals(const PieceItem& item, KeyView key, Hlc now) {
  auto all = decode_context(item.context, key);
  if (!all || item.expiries.empty()) return all;
  if (item.expiries.size() != item.value_count() + all->dots.size())
    return {Errc::invalid, "found " + std::to_string(item.expiries.size()) +
                               " expiry times, expected one for each value and each total of the context"};
  NamedContext out;
  for (size_t i = 0; i < all->dots.size(); ++i)
    if (item.expiries[item.value_count() + i].end_ms() > now.wall_ms()) out.dots.push_back(all->dots[i]);
  return out;
}

// Returns the unexpired items in row order. If several items have the same name, the last one wins.
Result<std::vector<WantedItem>> wanted_items(PutBack& put, const Dot& dot, Hlc now) {
  const PieceType& type = piece_type(static_cast<Type>(put.piece.kind));
  const bool may_go_beneath = put.mode == PutBackMode::beneath_increments;
  std::vector<WantedItem> out;
  out.reserve(put.piece.items.size());
  for (auto item = put.piece.items.rbegin(); item != put.piece.items.rend(); ++item) {
    auto values = values_of(*item, put, dot, now);
    if (!values) return values.error();
    if (values->empty()) continue;
    const RowName row = type.row_of(item->name);
    out.push_back({row, std::move(item->name), std::move(*values), may_go_beneath});
    out.back().siblings_have_totals = item->expiries.size() > item->value_count();
    if (item->context.empty() || !may_go_beneath) continue;
    auto totals = unexpired_totals(*item, put.piece.key, now);
    if (!totals) return totals.error();
    if (!canary("put_back_without_baselines")) out.back().totals = std::move(*totals);
  }
  if (out.size() > 1) std::ranges::stable_sort(out, {}, &WantedItem::row);
  const auto same_row = [](const WantedItem& a, const WantedItem& b) { return a.row == b.row; };
  out.erase(std::unique(out.begin(), out.end(), same_row), out.end());
  return out;
}

Mutation with_result(PutBackResult result, std::optional<Delta> delta = std::nullopt) {
  return {std::move(delta), static_cast<int64_t>(result)};
}

// Rule 11. Returns the result if the sibling with this timestamp is not to be added to the row.
std::optional<PutBackResult> without_sibling(const KeyState& key, Type type, const Row& row, Hlc stamp,
                                             uint64_t time_ms) {
  if (row.live.empty()) return std::nullopt;
  if (has_further_sibling(key, type, row, stamp)) return PutBackResult::equal;
  const auto is_newer = [time_ms](const Live& l) { return l.hlc.wall_ms() > time_ms; };
  return std::ranges::any_of(row.live, is_newer) ? std::optional(PutBackResult::differs) : std::nullopt;
}

// All regions may restore the same siblings at once, and one update must still be able to replace them.
Status check_room_for_sibling(const Replica& replica, const Row& row, const Live& sibling) {
  const size_t regions = std::max<size_t>(1, replica.origin().regions),
               bytes_max = kRowValuesBytesMax / regions;
  const size_t count_max = kRowValuesBytesMax / kSiblingsBytesMax * (1 + kSiblingsMax);
  size_t bytes = sibling.value.size();
  for (const Live& l : row.live) bytes += l.value.size();
  if (bytes <= bytes_max && row.live.size() < count_max) return ok();
  return {Errc::too_large, "found " + std::to_string(row.live.size() + 1) + " siblings with " +
                               std::to_string(bytes) + " bytes together, expected at most " +
                               std::to_string(count_max) + " with " + std::to_string(bytes_max) +
                               " in this cluster; `atoll export --from` prints the remaining siblings"};
}

// Builds the update that restores one piece of a backup.
class PutBackUpdate {
 public:
  // Requires: `wanted` is not empty.
  PutBackUpdate(Replica& replica, const PutBack& put, std::vector<WantedItem>&& wanted, Hlc hlc)
      : replica_(replica),
        key_(replica, put.piece.key, KeyState::to_write),
        type_(static_cast<Type>(put.piece.kind)),
        replaces_(put.mode == PutBackMode::replace && key_.holds_any_value()),
        needs_same_list_(put.mode == PutBackMode::same_list && key_.type() == Type::list),
        is_hidden_(put.piece.state == Piece::State::hidden),
        keeps_times_(needs_own_times(put.piece)),
        wanted_(std::move(wanted)),
        dot_(wanted_.front().values.front().dot),
        hlc_(hlc),
        until_ms_(wanted_.front().values.front().until_ms) {}

  Result<Mutation> make(bool announces, const PutBack& put) {
    const bool stands_behind = is_hidden_ && key_.type() != Type::none && key_.type() < type_;
    if (!replaces_ && !stands_behind && key_.is_other_than(type_)) return with_result(PutBackResult::differs);
    if (const std::optional<Row> row = row_in_front(put.piece)) return add_behind(*row, put.time_ms);
    if (!replaces_ && !stands_behind && is_in_extents_) return with_result(PutBackResult::differs);
    if (replaces_ && !is_in_extents_ && is_equal()) return with_result(PutBackResult::equal);
    if (needs_same_list_ && !is_same_list()) return with_result(PutBackResult::other_list);
    if (!replaces_ && !is_hidden_ && shows_other_version(put.context_items))
      return with_result(PutBackResult::other_list);
    Delta delta = replaces_ ? replace() : add_missing();
    note_own_times(delta);
    if (announces && !stands_behind)
      piece_type(type_).announce(replica_, hlc_, replaces_, put.context_items, delta);
    Mutation out = delta.parts.empty() ? without_update() : with_update(std::move(delta));
    for (WantedItem& wanted : wanted_)
      if (wanted.lacks_its_number) out.values.push_back(std::move(wanted.name));
    return out;
  }

 private:
  // If the piece is one sibling of an item that earlier pieces have written, returns the row of that item.
  std::optional<Row> row_in_front(const Piece& piece) const {
    const std::vector<PieceValue>& values = piece.items.front().values;
    const WantedItem& wanted = wanted_.front();
    if (!is_hidden_ || piece.items.size() != 1 || values.size() != 1 || values.front().stamp == 0 ||
        wanted.row.tag == RowTag::stream_state)
      return std::nullopt;
    Row row = row_to_save(key_, type_, wanted.row);
    const auto wins = [&wanted](const Live& l) { return l.hlc > wanted.values.front().hlc; };
    return std::ranges::any_of(row.live, wins) ? std::optional(std::move(row)) : std::nullopt;
  }

  // The part has seen nothing, so all present values stay.
  Result<Mutation> add_behind(const Row& row, uint64_t time_ms) {
    WantedItem& wanted = wanted_.front();
    if (const auto result = without_sibling(key_, type_, row, wanted.values.front().hlc, time_ms))
      return with_result(*result);
    if (Status fits = check_room_for_sibling(replica_, row, wanted.values.front()); !fits)
      return fits.error();
    // Without the mark, a sibling that equals the start value of a string in extents would merge with it.
    Live& sibling = wanted.values.front();
    for (const Live& l : key_.string().live)
      if (type_ == Type::string && may_have_patches(l) && family_of(l) == family_of_value(sibling.value))
        sibling.is_copied_sum = true;
    Delta delta = key_.begin_delta(dot_);
    delta.contexts.push_back(key_.clock());
    delta.parts.push_back({.name = wanted.row, .live = std::move(wanted.values), .subject = wanted.name});
    note_own_times(delta);
    return with_update(std::move(delta));
  }

  // An `equal` reply includes the collection's size, because only the client knows how many items to expect.
  Mutation without_update() const {
    if (!is_equal()) return with_result(PutBackResult::differs);
    Mutation out = with_result(PutBackResult::equal);
    if (type_ != Type::string && !is_hidden_) out.value = std::to_string(count_items());
    return out;
  }

  uint64_t count_items() const {
    uint64_t count = 0;
    for (const Collection& one : kCollections) count += one.type == type_ ? key_.count_items(one.tag) : 0;
    return count;
  }

  Mutation with_update(Delta&& delta) {
    give_expiry_time(delta);
    replica_.remember(std::move(key_));
    return with_result(has_more_ ? PutBackResult::again : PutBackResult::written, std::move(delta));
  }

  // Whether the stored item has the same values as the item from the backup. Timestamps are not compared.
  bool reads_alike(const WantedItem& wanted) const {
    Row row = row_to_save(key_, type_, wanted.row);
    if (row.live.empty()) return false;
    const Piece held{.kind = static_cast<Piece::Kind>(type_), .until_ms = to_piece_time(until_ms_)};
    const auto [item, further] = save_item(key_, type_, std::move(row), held.until_ms);
    if (item.value_count() != wanted.values.size() || (replaces_ && !further.empty())) return false;
    for (size_t i = 0; i < wanted.values.size(); ++i) {
      const Live& value = wanted.values[i];
      if (expiry_of(held, item, i) !=
              PieceExpiry{to_piece_time(value.until_ms), to_piece_time(value.field_until_ms)} ||
          (!item.values.empty() && item.values[i].value != value.value))
        return false;
    }
    return true;
  }

  // A list that has been replaced since the backup keeps its content, as a string does. If the client has
  // not named the saved version, only a piece with items of that version can tell.
  bool shows_other_version(const std::vector<PieceItem>& context_items) const {
    if (type_ == Type::list && !context_items.empty()) {
      const auto saved = ListVersion::of(piece_type(type_).row_of(context_items.front().name));
      const std::vector<ListVersion> versions = versions_of(key_);
      return !versions.empty() && versions.front() != saved;
    }
    const auto has_version = [](const WantedItem& wanted) { return ListVersion::of(wanted.row).has_value(); };
    const auto first = std::ranges::find_if(wanted_, has_version);
    return first != wanted_.end() && is_of_other_version(key_, first->row);
  }

  bool is_same_list() const {
    return std::ranges::all_of(wanted_, [this](const WantedItem& wanted) {
      const Row row = piece_type(type_).held(key_, wanted.row);
      if (row.live.empty()) return wanted.row.id != imported_list_id(0);
      return std::ranges::count(row.live, wanted.values.front().value, &Live::value) > 0;
    });
  }

  bool is_equal() const {
    if ((!is_hidden_ && key_.type() != type_) || (!keeps_times_ && key_.deadline() != until_ms_))
      return false;
    if (replaces_ && (!key_.hidden_types().empty() || (type_ == Type::list && versions_of(key_).size() > 1)))
      return false;
    if (replaces_ && type_ != Type::string && count_items() != wanted_.size()) return false;
    return std::ranges::all_of(wanted_, [this](const WantedItem& wanted) { return reads_alike(wanted); });
  }

  Delta replace() {
    Delta delta = key_.remove_all(dot_);
    std::vector<Part> further, journalled_already;
    for (WantedItem& wanted : wanted_) {
      const auto removal = std::ranges::lower_bound(delta.parts, wanted.row, {}, &Part::name);
      Part& part = removal != delta.parts.end() && removal->name == wanted.row
                       ? *removal
                       : further.emplace_back(data_type(wanted.row.tag)
                                                  .remove_row(key_, wanted.row,
                                                              piece_type(type_).held(key_, wanted.row), dot_,
                                                              journalled_already));
      has_more_ = has_more_ || wanted.values.size() > 1;
      insert_sorted(part.live, std::move(wanted.values.front()));
      part.subject = std::move(wanted.name);
    }
    std::ranges::move(further, std::back_inserter(delta.parts));
    sort_parts(delta.parts);
    return delta;
  }

  Delta add_missing() {
    Delta delta = key_.begin_delta(dot_);
    delta.contexts.push_back(key_.clock());
    for (WantedItem& wanted : wanted_)
      if (piece_type(type_).add_missing(key_, wanted, delta.parts) > 1) has_more_ = true;
    if (type_ == Type::stream) sort_parts(delta.parts);  // An entry may have moved to another lane.
    return delta;
  }

  void note_own_times(const Delta& delta) {
    if (!keeps_times_) return;
    for (const Part& part : delta.parts)
      if (const Live* added = find(part.live, dot_); added != nullptr && part.name.tag != RowTag::journal)
        own_times_[part.name] = added->until_ms;
  }

  // Rule 10. The key gets no timer, because a timer would override the times of all items. The state of a
  // stream, which announce() may have rewritten, lasts at least as long as before.
  void give_own_times(Delta& delta) {
    uint64_t latest_ms = 0;
    for (const auto& [row, until_ms] : own_times_) latest_ms = std::max(latest_ms, until_ms);
    if (!replaces_) spare_expired(replica_, delta);
    date(replica_, delta, latest_ms, type_ == Type::string && !replaces_ && key_.has_value());
    for (Part& part : delta.parts) {
      const auto added = std::ranges::find(part.live, dot_, &Live::dot);
      if (added == part.live.end()) continue;
      if (const auto own = own_times_.find(part.name); own != own_times_.end()) added->until_ms = own->second;
      if (part.name.tag != RowTag::stream_state || replaces_) continue;
      for (const Row row = key_.get(part.name).value_or(Row()); const Live& l : row.live)
        added->until_ms = std::max(added->until_ms, l.until_ms);
    }
  }

  // A new key gets the backup's expiry time, and an existing key keeps its own (rule 6). A losing sibling of
  // a string has a separate expiry time.
  void give_expiry_time(Delta& delta) {
    if (!own_times_.empty()) return give_own_times(delta);
    const bool begins = replaces_ || key_.type() == Type::none;
    std::optional<uint64_t> until_ms;
    if (begins)
      until_ms = until_ms_;
    else if (!key_.string().live.empty())
      until_ms = find(find_part(delta, string_row())->live, dot_)->until_ms;
    if (!replica_.dated() && until_ms_ == kNever && until_ms.value_or(kNever) == kNever) return;
    if (!replaces_) spare_expired(replica_, delta);
    date(replica_, delta, until_ms, type_ == Type::string && !begins);
    // A new collection also gets a timer, as if by EXPIRE. Otherwise each later write would have to read all
    // items to find the collection's expiry time.
    if (begins && type_ != Type::string && until_ms_ != kNever) add_timer(replica_, delta, until_ms_, hlc_);
  }

  Replica& replica_;
  KeyState key_;
  const bool is_in_extents_ = dumped_type(key_) == Type::extents;
  const Type type_;
  const bool replaces_, needs_same_list_, is_hidden_, keeps_times_;
  std::vector<WantedItem> wanted_;
  const Dot dot_;
  const Hlc hlc_;
  const uint64_t until_ms_;  // the expiry time in the backup
  bool has_more_ = false;
  std::map<RowName, uint64_t> own_times_;  // These are the saved times of the values that the update adds.
};

bool may_mark_sums(const Origin& origin, Piece::Kind kind) {
  if (kind == Piece::Kind::string) return origin.marks_sums;
  return origin.marks_item_sums && (kind == Piece::Kind::map || kind == Piece::Kind::zset);
}

// Each piece of a hidden string in extents has that string's timestamp.
Result<Mutation> put_back_hidden_extents(Replica& replica, const PutBack& put, Hlc stamp, const Dot& dot,
                                         Hlc hlc) {
  const KeyState key(replica, put.piece.key, KeyState::to_read);
  if (put.context_items.empty()) return {Errc::invalid, "a hidden string in pieces must name its portion"};
  if (key.is_other_than(Type::string)) return with_result(PutBackResult::other_list);
  const Row row = row_to_save(key, Type::string, string_row());
  const std::optional<PutBackResult> result = without_sibling(key, Type::string, row, stamp, put.time_ms);
  if (!result) return put_back_extents(replica, put, stamp, dot, hlc);
  return with_result(*result == PutBackResult::equal ? *result : PutBackResult::other_list);
}

}  // namespace

Result<Mutation> put_back(Replica& replica, PutBack&& put, const Dot& dot, Hlc hlc, bool announces) {
  if (Status checked = check_piece(put.piece); !checked) return checked.error();
  const bool is_hidden = put.piece.state == Piece::State::hidden;
  if (is_hidden && put.mode == PutBackMode::replace)
    return {Errc::invalid, "a hidden value cannot replace a key"};
  if (put.piece.kind == Piece::Kind::extents || put.piece.is_bitmap) {
    const Result<Hlc> stamp = stamp_of(put.piece.items.front().values.front(), put, hlc);
    if (!stamp) return stamp.error();
    if (is_hidden) return put_back_hidden_extents(replica, put, *stamp, dot, hlc);
    if (goes_back_as_bitmap(replica, put, hlc))
      return put_back_bitmap(replica, std::move(put), *stamp, dot, hlc);
    if (put.piece.kind == Piece::Kind::extents) return put_back_extents(replica, put, *stamp, dot, hlc);
  }
  put.piece.has_copied_sums &= may_mark_sums(replica.origin(), put.piece.kind);
  auto wanted = wanted_items(put, dot, hlc);
  if (!wanted) return wanted.error();
  if (wanted->empty()) return with_result(PutBackResult::expired);
  return PutBackUpdate(replica, put, std::move(*wanted), hlc).make(announces, put);
}

}  // namespace atolldb::crdt
