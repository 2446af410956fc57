#include "crdt/replica/key_state.h"

#include <algorithm>
#include <array>
#include <utility>

#include "crdt/base/big_endian.h"
#include "crdt/base/canary.h"
#include "crdt/base/prng.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/row_codec.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kItemsSearchedForTtl = 16;
// One update journals up to this multiple of Origin::packed_from, which is normally 300,000 hidden items.
constexpr size_t kJournalledByPackedRow = 60;

// Returns the row of an item that has been incremented.
std::optional<Row> decode_counter(const RowName& name, BytesView bytes) {
  if (!holds_live(bytes) || collection_type(name.tag).is_plain(bytes)) return std::nullopt;
  Row row = decode_stored(name, bytes);
  if (std::ranges::none_of(row.live, &Live::is_total)) return std::nullopt;
  return row;
}

// Visits the rows of the range that retain a context.
void walk_waiting(Rows& rows, const WaitingRows& waiting, const Bytes& begin, const Bytes& end,
                  const Rows::Visitor& visit) {
  Bytes bytes;
  for (auto row = waiting.rows().lower_bound(begin); row != waiting.rows().end() && row->first < end; ++row)
    if (rows.get(row->first, bytes) && !visit(row->first, bytes)) return;
}

// Returns true only if the item's values have not expired. `string` is the stored string row of its key.
bool is_surely_unexpired(BytesView item, const Row& string, uint64_t now_ms) {
  return lone_deadline_of(item) > now_ms &&
         std::ranges::all_of(string.timers, [now_ms](const Timer& timer) { return timer.until_ms > now_ms; });
}

}  // namespace

// Reads the key's header, string and totals, and stops at the first item of a collection. A key may have very
// many journal rows, so the walk stops at the first one, and a second walk resumes after the journal.
KeyState::KeyState(const Replica& replica, KeyView key, Purpose purpose) : KeyRows(replica, key) {
  ensure(!replica.is_half_merged(key), "a key is read when it is whole");
  const bool sweeping = replica.sweeps().find(prefix_) != nullptr;
  const bool stored_may_differ = sweeping || replica.dated();
  bool at_journal = false;
  RowTag first_item_tag = kCollections.front().tag;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const std::optional<RowKeyParts> parts = parse_row_key(row_key);
    ensure(parts.has_value(), "the store holds row keys");
    const RowTag tag = parts->name.tag;
    if (tag == RowTag::journal) {
      at_journal = true;
      return false;
    }
    if (is_item(tag)) {
      has_item_rows_ = true;
      if (tag == RowTag::extent) first_item_tag = tag;
      if (sweeping || tag == RowTag::extent) return false;
      first_item_tag = tag;
      if (!holds_live(bytes)) return false;
      has_lasting_item_ = !replica.dated() || (string_.row.timers.empty() && !is_dated(bytes));
      if (has_lasting_item_ || is_surely_unexpired(bytes, string_.row, replica.time()))
        first_collection_ = find_collection(&Collection::tag, tag);
      return false;
    }
    if (tag == RowTag::total && parts->name == fence_row()) return true;
    if (purpose == to_describe && tag == RowTag::string) {
      describe_string(bytes);
      return true;
    }
    const bool may_skip_totals = purpose == to_find_conflicts && !stored_may_differ && !string_.present;
    if (may_skip_totals && tag == RowTag::total && (!totals_.empty() || !holds_live(bytes))) return true;
    HeldRow held = held_row(*parts, row_key, bytes, purpose == to_write);
    if (tag == RowTag::string)
      string_ = std::move(held);
    else if (tag == RowTag::header)
      header_ = std::move(held);
    else
      totals_.push_back(std::move(held));
    return true;
  };
  if (purpose == to_describe)
    replica.rows().walk_summaries(prefix_, key_end(prefix_), std::cref(visit));
  else
    replica.rows().skim(prefix_, key_end(prefix_), std::cref(visit));
  if (at_journal && !sweeping)
    replica.rows().walk(tag_end(prefix_, RowTag::journal), key_end(prefix_), std::cref(visit));
  if (replica.dated()) apply_time();
  has_item_rows_ = has_item_rows_ || sweeping;
  if (has_item_rows_ && first_collection_ == nullptr) find_first_collection(first_item_tag);
  if (std::ranges::any_of(string_.row.live, &Live::is_head)) resolve_heads();
}

void KeyState::describe_string(BytesView bytes) {
  Bytes buffer;
  if (const std::optional<Outline> outline = outline_of(bytes, buffer)) {
    omitted_ = outline->value;
    bytes = outline->row;
  }
  string_.name = string_row();
  string_.present = true;
  string_.row = is_summary(bytes) ? stored_row(replica_.rows(), prefix_, string_row())
                                  : decode_stored(string_row(), bytes);
}

Row KeyState::stored_string() const {
  Row row = string_.present ? stored(string_row()) : Row();
  if (!stubs_.empty()) std::erase_if(row.live, is_stub);
  return row;
}

void KeyState::apply_time() {
  replica_.read_time().enter_key(replica_, prefix_, string_.row);
  const auto strip_held = [&](HeldRow& held) {
    const size_t before = held.row.live.size();
    if (strip(held.name, held.row)) altered_ = true;
    held.expired = held.row.live.size() != before;
    expired_ = expired_ || held.expired;
  };
  string_.name = string_row();
  strip_held(string_);
  for (HeldRow& total : totals_) strip_held(total);
}

void KeyState::find_first_collection(RowTag from) {
  for (const Collection& collection : kCollections) {
    if (collection.tag < from || collection.tag == RowTag::extent || !has_items(collection.tag)) continue;
    first_collection_ = &collection;
    return;
  }
}

std::vector<Type> KeyState::hidden_types() const {
  std::vector<Type> types;
  for (const Collection& one : kCollections)
    if ((types.empty() || types.back() != one.type) && hides(one)) types.push_back(one.type);
  return types;
}

bool KeyState::holds_any_value() const {
  if (type() != Type::none || expired_ || !string_.row.hidden.empty()) return true;
  const auto is_held = [this](const Collection& one) {
    return one.tag != RowTag::extent && has_items_at_any_time(one.tag);
  };
  return has_item_rows_ && replica_.dated() && std::ranges::any_of(kCollections, is_held);
}

// A collection expires with its last item.
uint64_t KeyState::deadline() const {
  if (!replica_.dated()) return kNever;
  if (has_value()) return value_type().deadline(*this);
  if (first_collection_ == nullptr || has_lasting_item_) return kNever;
  const CollectionType& items = collection_type(first_collection_->tag);
  const uint64_t last = lifetimes().of_items().value_or(kNever);  // The first item usually expires then.
  // Items rarely outlive the collection's timer, so only the first few items are searched for a later time.
  const bool may_outlive = lifetimes().items_may_outlive();
  size_t left = may_outlive ? kItemsSearchedForTtl : 1;
  uint64_t latest = 0;
  size_t expired = 0;
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    if (bytes == kExpiredField) return ++expired != kExpiredFieldsSearched;
    const RowName item = name_in(row_key);
    Row row = decode_stored(item, bytes);
    strip(item, row);  // This also applies the timers to each dot's expiry time.
    if (row.live.empty()) return true;
    latest = std::max(latest, items.deadline(row));
    if (left > 0) --left;
    return latest < last || (left > 0 && latest != kNever);
  };
  walk_items(first_collection_->tag, {}, std::cref(visit));
  if (expired == kExpiredFieldsSearched) {
    if (replica_.counts().first_expiry(replica_, prefix_, RowTag::field) == last)
      latest = std::max(latest, last);
    else
      walk_items(RowTag::field, {}, std::cref(visit));
  }
  // A coordinator whose clock is ahead may have seen the key expire, and added items with a later expiry
  // time. Here, the key still expires with its timer.
  return may_outlive ? latest : std::min(latest, last);
}

// -- Building deltas

Part KeyState::seen_item(const RowName& row_name, const Row& row) const {
  Part part = seen_part(row_name, row);
  if (const DotSet& excluded = header_.row.context; !excluded.empty())
    part.extra.join(minus(excluded, clock()));
  return part;
}

Delta KeyState::remove_value(const Dot& dot) const {
  Delta delta = begin_delta(dot);
  delta.contexts.push_back(clock());
  std::vector<Part>& parts = delta.parts;
  parts.reserve(2 + totals_.size());  // The caller usually appends a part for the header.
  parts.push_back(value_type().remove_row(*this, string_row(), string_.row, dot, parts));
  for (const HeldRow& total : totals_)
    if (!total.row.baseline || !total.row.baseline->is_delete_mark())
      parts.push_back(data_type(total.name.tag).remove_row(*this, total.name, total.row, dot, parts));
  return delta;
}

// A removed counter keeps its row for a while. The walk begins at a pseudo-random item, so that it does not
// pass the rows of all earlier calls.
std::optional<Delta> KeyState::remove_counters(RowTag tag, size_t wanted, const Dot& dot) const {
  Delta delta = begin_delta(dot);
  const auto visit = [&](BytesView row_key, BytesView bytes) {
    const RowName item = name_in(row_key);
    std::optional<Row> row = decode_counter(item, bytes);
    if (!row) return true;
    strip(item, *row);
    delta.parts.push_back(collection_type(tag).remove_row(*this, item, *row, dot, delta.parts));
    return --wanted > 0;
  };
  Bytes middle = tag_begin(prefix_, tag);
  atolldb::append_big_endian(middle, Prng(dot.counter).next());
  replica_.rows().walk_live(prefix_, middle, tag_end(prefix_, tag), std::cref(visit));
  if (wanted > 0) replica_.rows().walk_live(prefix_, tag_begin(prefix_, tag), middle, std::cref(visit));
  if (wanted > 0) return std::nullopt;
  delta.contexts.push_back(clock());
  sort_parts(delta.parts);
  return delta;
}

Delta KeyState::remove_all(const Dot& dot) const {
  Delta delta = remove_value(dot);
  clear_items(dot, delta);
  sort_parts(delta.parts);
  return delta;
}

bool KeyState::clear_within_limit(const Dot& dot, Delta& delta) const {
  if (!clear_items(dot, delta, replica_.removal_limit())) return false;
  sort_parts(delta.parts);
  return true;
}

bool KeyState::clears_in_full(const Collection& collection) const {
  return hides(collection) || replica_.ahead_.any(clock());
}

bool KeyState::hides_many(const Collection& collection, size_t packed_from) const {
  return hides(collection) && count_items(collection.tag) / kJournalledByPackedRow > packed_from;
}

bool KeyState::clear_items(const Dot& dot, Delta& delta, size_t rows_max) const {
  if (Part* string = stubs_.empty() ? nullptr : find_part(delta, string_row()))
    for (const Live& stub : stubs_) remove_sibling(stub, *string);
  if (has_item_rows_ && clear_spares_layers(*this)) {
    clear_beside_layers(*this, delta);
    return true;
  }
  Part header = seen_part(header_row(), header_.row);
  if (has_item_rows_ && !clear_item_rows(dot, header, delta, rows_max)) return false;
  if (has_item_rows_) ExtentLosses(*this).journal_all(delta);
  if (has_item_rows_ && replica_.origin().records_basis) delta.parts.push_back(delete_mark(dot));
  if (type() == Type::list) collection_type(RowTag::item).journal_version_conflicts(*this, dot, delta.parts);
  delta.parts.push_back(std::move(header));
  return true;
}

// A clear removes items through the causal context in the header row's part. An item needs its own part only
// if it retains a context, which applies to that row alone (rule 7), or has totals, which contexts do not
// remove (rule 4), or has a timer that the clear must close.
//
// The clear must read a collection in full if another type hides it, or if rows hold dots that the version
// vector lacks. Otherwise, it reads only a set's rows with a retained context, which the replica lists. For
// items with values, it reads the rows listed in NamedItems, or all rows if there is no such list.
//
// Instead of repeating the parts of this actor's previous clear, the update is ordered after that clear.
bool KeyState::clear_item_rows(const Dot& dot, Part& header, Delta& delta, size_t rows_max) const {
  struct Clearing {
    const Collection* collection;
    const CollectionType* type;
    bool in_full;
    bool keeps_values_together;  // Portions would not take the live items.
  };
  std::array<Clearing, kCollections.size()> all{};
  std::ranges::transform(kCollections, all.begin(), [&](const Collection& one) {
    const bool in_full = clears_in_full(one);
    return Clearing{
        &one, &collection_type(one.tag), in_full,
        in_full && rows_max != SIZE_MAX && hides(one) && !hides_many(one, replica_.origin().packed_from)};
  });
  const auto clear_row = [&](const Clearing& clearing, BytesView row_key, BytesView bytes) {
    if (!clearing.in_full && clearing.type->is_plain(bytes)) return true;
    const RowName item = name_in(row_key);
    Row row = decode_stored(item, bytes);
    const bool has_early_timer =
        std::ranges::any_of(row.live, [&](const Live& l) { return is_early_field_timer(*this, row, l); });
    strip(item, row);
    header.extra.join(uncovered({}, row.live));
    if (canary("contexts_of_rows_merged") && !clearing.collection->has_values)
      header.extra.join(std::exchange(row.context, {}));
    Part part = clearing.type->remove_row(*this, item, row, dot, delta.parts);
    if (!row.context.empty() || !part.baselines.empty() || has_early_timer)
      delta.parts.push_back(std::move(part));
    return true;
  };

  Rows& rows = replica_.rows();
  const std::optional<Rows::SinceClear> since = rows.since_clear(prefix_, dot.actor);
  const bool follows_clear = since && clock().contains(since->clear);
  if (follows_clear) delta.after.insert(since->clear);
  size_t passed = 0;
  for (const Clearing& clearing : all) {
    const RowTag tag = clearing.collection->tag;
    const auto visit = [&](BytesView key, BytesView bytes) { return clear_row(clearing, key, bytes); };
    const auto visit_within_limit = [&](BytesView key, BytesView bytes) {
      if (tag != RowTag::extent && !(clearing.keeps_values_together && holds_live(bytes))) ++passed;
      return passed <= rows_max && visit(key, bytes);
    };
    Bytes stored;
    const auto visit_listed = [&](const std::set<RowId>& ids) {
      for (const RowId& id : ids)
        if (const Bytes key = row_key(prefix_, {tag, id}); rows.get(key, stored)) visit(key, stored);
    };
    if (const auto left = replica_.left_to_clear_.find(tag); left != replica_.left_to_clear_.end()) {
      visit_listed(left->second);
    } else if (follows_clear) {
      for (const RowName& item : since->rows) {
        if (item.tag != tag || passed > rows_max) continue;
        if (const Bytes key = row_key(prefix_, item); rows.get(key, stored)) visit_within_limit(key, stored);
      }
    } else if (const auto* named =
                   clearing.in_full ? nullptr : replica_.named_items().find(tag_begin(prefix_, tag))) {
      visit_listed(*named);
    } else if (clearing.in_full || clearing.collection->has_values) {
      rows.walk(tag_begin(prefix_, tag), tag_end(prefix_, tag), std::cref(visit_within_limit));
    } else {
      walk_waiting(rows, replica_.waiting_, tag_begin(prefix_, tag), tag_end(prefix_, tag), std::cref(visit));
    }
  }
  return passed <= rows_max;
}

}  // namespace atolldb::crdt
