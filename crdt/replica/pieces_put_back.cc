// A *put-back* restores one *piece* of a backup: a string, or a batch of a collection's items. The numbered
// rules are those of docs/internals/backup.md. Their executable form is tests/model/backup_model.py.
#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/deltas/context_codec.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/replica/list_versions.h"
#include "crdt/replica/piece_type.h"
#include "crdt/replica/pieces.h"
#include "crdt/rows/list_ids.h"

namespace atolldb::crdt {

namespace {

// Timestamps may be at most this far ahead, because until then the value beats all concurrent writes.
constexpr uint64_t kStampAheadMaxMs = uint64_t{24} * 3'600'000;

Status check_piece(const Piece& piece) {
  if (Status checked = check_key(piece.key); !checked) return checked;
  if (piece.state != Piece::State::shown) return {Errc::invalid, "hidden and lost values cannot be put back"};
  if (piece.kind != Piece::Kind::map && has_field_ttls(piece))
    return {Errc::invalid, "only the fields of a hash can have TTLs of their own"};
  const size_t items_max = piece.kind == Piece::Kind::string ? 1 : kPieceItemsMax;
  if (piece.items.empty() || piece.items.size() > items_max)
    return {Errc::invalid, "found " + std::to_string(piece.items.size()) + " items, expected 1 to " +
                               std::to_string(items_max) + " in one put-back"};
  for (const PieceItem& item : piece.items)
    if (Status checked = piece_type(static_cast<Type>(piece.kind)).check(item); !checked) return checked;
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
  std::vector<Live> out(std::max<size_t>(1, item.values.size()),
                        {.dot = dot,
                         .until_ms = from_piece_time(put.piece.until_ms),
                         .field_until_ms = from_piece_time(item.until_ms)});
  for (size_t i = item.values.size(); i-- > 0;) {
    const Result<Hlc> stamp = stamp_of(item.values[i], put, now);
    if (!stamp) return stamp.error();
    out[i].hlc = i + 1 < out.size() ? std::max(*stamp, Hlc{out[i + 1].hlc.value + 1}) : *stamp;
    out[i].value = std::move(item.values[i].value);
    if (i > 0 && put.piece.kind == Piece::Kind::string)
      out[i].until_ms = from_piece_time(item.values[i].until_ms);
  }
  std::erase_if(out, [&](const Live& l) { return std::min(l.until_ms, l.field_until_ms) <= now.wall_ms(); });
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
    if (item->context.empty() || !may_go_beneath) continue;
    auto totals = decode_context(item->context, put.piece.key);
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
        wanted_(std::move(wanted)),
        dot_(wanted_.front().values.front().dot),
        hlc_(hlc),
        until_ms_(wanted_.front().values.front().until_ms) {}

  Mutation make(bool announces, const std::vector<PieceItem>& context_items) {
    if (!replaces_ && is_in_extents_) return with_result(PutBackResult::differs);
    if (replaces_ && !is_in_extents_ && is_equal()) return with_result(PutBackResult::equal);
    if (!replaces_ && key_.is_other_than(type_)) return with_result(PutBackResult::differs);
    if (needs_same_list_ && !is_same_list()) return with_result(PutBackResult::other_list);
    if (!replaces_ && shows_other_version(context_items)) return with_result(PutBackResult::other_list);
    Delta delta = replaces_ ? replace() : add_missing();
    if (announces) piece_type(type_).announce(replica_, hlc_, replaces_, context_items, delta);
    Mutation out = delta.parts.empty() ? without_update() : with_update(std::move(delta));
    for (WantedItem& wanted : wanted_)
      if (wanted.lacks_its_number) out.values.push_back(std::move(wanted.name));
    return out;
  }

 private:
  // An `equal` reply includes the collection's size, because only the client knows how many items to expect.
  Mutation without_update() const {
    if (!is_equal()) return with_result(PutBackResult::differs);
    Mutation out = with_result(PutBackResult::equal);
    if (type_ != Type::string) out.value = std::to_string(count_items());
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
    Row row = piece_type(type_).held(key_, wanted.row);
    if (row.live.empty()) return false;
    const PieceItem item = piece_type(type_).content_of(std::move(row), key_.name()).item;
    if (from_piece_time(item.until_ms) != wanted.values.front().field_until_ms) return false;
    const std::vector<PieceValue>& values = item.values;
    if (values.empty()) return true;  // A member of a set has no value to compare.
    if (!std::ranges::equal(values, wanted.values, {}, &PieceValue::value, &Live::value)) return false;
    for (size_t i = 1; i < values.size() && type_ == Type::string; ++i)
      if (from_piece_time(values[i].until_ms) != wanted.values[i].until_ms) return false;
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
    if (key_.type() != type_ || key_.deadline() != until_ms_) return false;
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
    return delta;
  }

  // A new key gets the backup's expiry time, and an existing key keeps its own (rule 6). A losing sibling of
  // a string has a separate expiry time.
  void give_expiry_time(Delta& delta) {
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
  const bool replaces_, needs_same_list_;
  std::vector<WantedItem> wanted_;
  const Dot dot_;
  const Hlc hlc_;
  const uint64_t until_ms_;  // the expiry time in the backup
  bool has_more_ = false;
};

}  // namespace

Result<Mutation> put_back(Replica& replica, PutBack&& put, const Dot& dot, Hlc hlc, bool announces) {
  if (Status checked = check_piece(put.piece); !checked) return checked.error();
  if (put.piece.kind == Piece::Kind::extents) {
    const Result<Hlc> stamp = stamp_of(put.piece.items.front().values.front(), put, hlc);
    if (!stamp) return stamp.error();
    return put_back_extents(replica, put, *stamp, dot, hlc);
  }
  auto wanted = wanted_items(put, dot, hlc);
  if (!wanted) return wanted.error();
  if (wanted->empty()) return with_result(PutBackResult::expired);
  return PutBackUpdate(replica, put, std::move(*wanted), hlc).make(announces, put.context_items);
}

}  // namespace atolldb::crdt
