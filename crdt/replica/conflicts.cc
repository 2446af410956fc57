// This file handles conflicts between a key's types. Each DataType handles the conflicts in its own rows.
#include "crdt/replica/conflicts.h"

#include <algorithm>
#include <set>

#include "crdt/replica/data_type.h"
#include "crdt/replica/extent_losses.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/key_state.h"

namespace atolldb::crdt {

namespace {

constexpr size_t kRowsOfAKey = 4;  // find_conflicts() counts a key's value and journal as this many rows.

// Returns the dot of an update that wrote one of the collection's items.
Dot any_item(const KeyRows& key, RowTag tag) {
  Dot out;
  const auto first = [&](BytesView row_key, BytesView bytes) {
    if (!holds_live(bytes)) return true;
    out = decode_stored(name_in(row_key), bytes).live.front().dot;
    return false;
  };
  key.walk_items(tag, {}, std::cref(first));
  return out;
}

std::vector<Conflict> conflicts_of_key(const KeyState& key) {
  std::vector<Conflict> out = value_type().list_conflicts(key);
  if (key.type() == Type::list) out = collection_type(RowTag::item).version_conflicts(key);
  for (const Collection& collection : kCollections) {
    if (!key.hides(collection) || (!out.empty() && out.back().what == collection.hidden)) continue;
    Conflict whole{.row = collection.tag, .what = collection.hidden, .dot = any_item(key, collection.tag)};
    if (const Collection* shown = find_collection(&Collection::type, key.type()))
      whole.shown_dot = any_item(key, shown->tag);
    else
      value_type().describe_shown(key, whole);
    out.push_back(std::move(whole));
  }
  return out;
}

bool hides_anything(const KeyState& key) {
  return std::ranges::any_of(kCollections, [&](const Collection& one) { return key.hides(one); }) ||
         (key.has_value() && value_type().in_conflict(key)) ||
         (key.type() == Type::list && collection_type(RowTag::item).may_have_version_conflicts(key));
}

// Returns the latest time at which the key's string or counter was written after an expiry, or 0.
uint64_t renewal_of(const KeyState& key) {
  uint64_t latest = 0;
  for (const Live& l : key.string().live) latest = std::max(latest, l.renewed_ms);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live) latest = std::max(latest, l.renewed_ms);
  return latest;
}

// Makes a hidden collection visible, by removing the key's string, counter and higher-ranking collections.
Result<Mutation> uncover(const KeyState& key, const Collection& hidden, const WriteBack& request) {
  Delta delta = key.remove_value(request.dot);
  key.leave_timers(*find_part(delta, string_row()));  // These timers apply to the uncovered collection.
  std::ranges::move(value_type().journal_unseen(key, request), std::back_inserter(delta.parts));
  retire_layers(key, key.string(), delta);
  size_t items = 0;
  for (const Collection& before : kCollections) {
    if (before.tag >= hidden.tag || !key.holds(before)) continue;
    const CollectionType& type = collection_type(before.tag);
    const auto remove = [&](BytesView row_key, BytesView bytes) {
      if (!holds_live(bytes)) return true;
      const RowName name = name_in(row_key);
      delta.parts.push_back(type.remove_row(key, name, decode_stored(name, bytes), request.dot, delta.parts));
      return ++items <= kStoredMembersMax;
    };
    key.walk_items(before.tag, {}, std::cref(remove));
    if (items > kStoredMembersMax)
      return {Errc::too_large, std::string("a ") + before.name + " with more than " +
                                   std::to_string(kStoredMembersMax) + " members stands before the " +
                                   hidden.name + ": remove its members first"};
  }
  sort_parts(delta.parts);
  return Mutation{std::move(delta), 1, {}};
}

}  // namespace

std::vector<Conflict> conflicts_at(const Replica& replica, KeyView key, const RowName& place) {
  if (place.tag == RowTag::string) return conflicts_of_key(KeyState(replica, key, KeyState::to_read));
  std::vector<Conflict> out;
  if (place.tag == RowTag::extent) {
    for (const ExtentLoss& loss :
         ExtentLosses(KeyState(replica, key, KeyState::to_read)).at(slot_in(place.id)))
      out.push_back(lost_conflict(loss.record(), {}));
    return out;
  }
  const KeyRows rows(replica, key);
  if (is_item(place.tag)) {
    const std::optional<Row> item = rows.get(place);
    return item && !item->live.empty() ? collection_type(place.tag).list_conflicts(*item) : out;
  }
  walk_journal(rows, [&](JournalRecord&& record, const Row& row) {
    if (is_loss(record, row.live)) out.push_back(lost_conflict(std::move(record), row.live));
    return true;
  });
  if (out.empty()) return out;
  const KeyState state(replica, key, KeyState::to_read);
  for (Conflict& lost : out) data_type(lost.row).describe_shown(state, lost);
  return out;
}

// Expired values count as conflicts, too, because their TTL may still be extended. The exception is values
// that had expired before the key's value was written. An extension of their TTL changes the string row,
// which causes the key to be examined again.
bool in_conflict(const Replica& replica, KeyView key, const RowName& place, bool* has_item_rows) {
  const ReadTime::Rewound any(replica.read_time());
  if (place.tag == RowTag::extent) {
    const ReadTime::Rewound then(replica.read_time(), renewal_of_heads({replica, key}));
    return ExtentLosses(KeyState(replica, key, KeyState::to_read)).has_any_at(slot_in(place.id));
  }
  if (place.tag == RowTag::string) {
    const KeyState state(replica, key, KeyState::to_find_conflicts);
    if (has_item_rows != nullptr) *has_item_rows = state.has_item_rows();
    if (!hides_anything(state)) return false;
    const uint64_t renewed_ms = renewal_of(state);
    if (renewed_ms == 0) return true;
    const ReadTime::Rewound then(replica.read_time(), renewed_ms);
    return hides_anything(KeyState(replica, key, KeyState::to_find_conflicts));
  }
  const KeyRows rows(replica, key);
  if (is_item(place.tag)) {
    const CollectionType& items = collection_type(place.tag);
    Bytes bytes;
    if (!replica.rows().get(row_key(rows.prefix(), place), bytes) || items.is_plain(bytes)) return false;
    Row item = decode_stored(place, bytes);
    rows.strip(place, item);
    return !item.live.empty() && items.in_conflict(item);
  }
  bool found = false;
  walk_journal(rows,
               [&](JournalRecord&& record, const Row& row) { return !(found = is_loss(record, row.live)); });
  return found;
}

Result<Mutation> write_back(Replica& replica, KeyView key, const Conflict& conflict, const Dot& shown,
                            const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(key); !checked) return checked.error();
  const WriteBack request{key, conflict, shown, dot, hlc};
  if (const Collection* hidden = find_collection(&Collection::hidden, conflict.what);
      hidden != nullptr && !conflict.field)
    return uncover(KeyState(replica, key, KeyState::to_read), *hidden, request);
  return data_type(conflict.row).write_back(replica, request);
}

size_t largest_register(const Replica& replica, const Delta& delta) {
  const auto is_standing = [](const Live& l) { return l.standing; };
  const auto is_value = [](const Live& l) { return l.is_added() && !l.is_total(); };
  size_t largest = 0;
  for (const auto& [key, parts] : delta.sections())
    for (const Part& part : parts) {
      const auto value = std::ranges::find_if(part.live, is_value);
      if (value == part.live.end()) continue;
      const size_t of_name = is_item(part.name.tag) ? counted_name_bytes(part.subject.size()) : 0;
      size_t bytes = of_name + value->value.size();
      if (std::ranges::any_of(part.live, is_standing))
        if (const auto row = KeyRows(replica, key).get(part.name))
          for (const Live& l : row->live)
            bytes += find(part.live, l.dot) != nullptr && !l.is_total() ? of_name + l.value.size() : 0;
      largest = std::max(largest, bytes);
    }
  return largest;
}

// Examines each key's value and journal, and then the items that are stored after the journal rows. Only
// those items have values that can conflict.
ConflictPlaces find_conflicts(const Replica& replica, BytesView from, BytesView to, size_t rows_max) {
  static_assert(std::ranges::none_of(
      kCollections, [](const Collection& one) { return one.has_values && one.tag < RowTag::journal; }));
  ConflictPlaces out;
  const Bytes end = to.empty() ? partition_end(replica.partition()) : Bytes(to);
  out.next = from.empty() ? partition_begin(replica.partition()) : Bytes(from);
  while (out.looked_at < rows_max) {
    Bytes prefix;
    RowTag tag{};
    replica.rows().walk(out.next, end, [&](BytesView row_key, BytesView) {
      const std::optional<RowKeyParts> parts = parse_row_key(row_key);
      ensure(parts.has_value(), "the store holds row keys");
      prefix = parts->prefix;
      tag = parts->name.tag;
      return false;
    });
    if (prefix.empty()) {
      out.next.clear();
      return out;
    }
    const std::optional<Key> found = find_key(replica.rows(), prefix);
    if (!found) {  // The leaf is searched again after its repair.
      out.next = key_end(prefix);
      continue;
    }
    const Key& key = *found;
    // If a key's first row has the highest tag, the key has only that one type and no journal, so skip both.
    if (const Bytes behind_journal = tag_end(prefix, RowTag::journal);
        tag != kLastRowTag && out.next < behind_journal) {
      for (const RowName& place : {string_row(), journal_place()})
        if (in_conflict(replica, key, place)) out.places.emplace_back(key, place);
      out.next = behind_journal;
      out.looked_at += kRowsOfAKey + key_weight(key) - 1;
      continue;
    }
    const CollectionType& items = collection_type(tag);
    Bytes behind = tag_end(prefix, tag), rest;
    std::set<uint64_t> slots;
    const bool has_layers = tag == RowTag::extent && stored_layers(KeyRows(replica, key)).size() > 1;
    const auto visit = [&](BytesView row_key, BytesView bytes) {
      if (out.looked_at++ >= rows_max) {
        rest = row_key;
        return false;
      }
      if (tag == RowTag::extent && (has_layers || is_patch_row(name_in(row_key)) || !items.is_plain(bytes)))
        slots.insert(slot_in(without_layer(name_in(row_key)).id));
      if (tag == RowTag::extent || items.is_plain(bytes)) return true;
      const RowName name = name_in(row_key);
      Row row = decode_stored(name, bytes);
      replica.sweeps().strip(prefix, name, row);
      if (!row.live.empty() && items.in_conflict(row)) out.places.emplace_back(key, name);
      return true;
    };
    replica.rows().walk(out.next, behind, std::cref(visit));
    if (tag == RowTag::extent) slots.insert(kReachSlot);
    for (const uint64_t slot : slots)
      if (in_conflict(replica, key, extent_row(0, slot))) out.places.emplace_back(key, extent_row(0, slot));
    out.next = rest.empty() ? behind : rest;
  }
  return out;
}

}  // namespace atolldb::crdt
