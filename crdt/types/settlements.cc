#include "crdt/types/settlements.h"

#include <algorithm>
#include <string>

#include "crdt/encoding/sizes.h"
#include "crdt/replica/conflicts.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_string.h"
#include "crdt/replica/journal.h"
#include "crdt/replica/list_versions.h"
#include "crdt/rows/field_ttls.h"
#include "crdt/types/fields.h"
#include "crdt/types/maps/field.h"
#include "crdt/types/registers/placed_items.h"
#include "crdt/types/registers/register_conflicts.h"
#include "crdt/types/strings/strings.h"

namespace atolldb::crdt::settlements {

namespace {

using NamedRows = std::vector<std::pair<RowName, Row>>;

Mutation has_changed() { return {.found = true}; }

bool is_whole_list(const Conflict& conflict) { return conflict.what == Hidden::list && conflict.field; }
bool is_hidden_type(const Conflict& conflict) { return is_collection(conflict.what) && !conflict.field; }
bool is_of_map(const Conflict& conflict) {
  return conflict.row == RowTag::field || conflict.row == RowTag::scored;
}

// -- Reading what a settlement takes away

RowName row_of_item(const Conflict& conflict) {
  const Bytes field = conflict.field.value_or(Bytes());
  return is_of_map(conflict) ? field_row(field, conflict.row)
                             : placed_row_of(conflict.row, field).value_or(RowName{conflict.row, {}});
}

// Returns the siblings and totals of the conflict's string or item.
std::vector<Live> values_at(const KeyState& key, const Conflict& conflict) {
  if (conflict.field) return key.get(row_of_item(conflict)).value_or(Row()).live;
  std::vector<Live> values = key.string().live;
  for (const HeldRow& total : key.totals()) values.append_range(total.row.live);
  return values;
}

// Returns the live items of the collections that `is_wanted` selects, including a list's hidden versions.
Result<NamedRows> items_of(const KeyState& key, const auto& is_wanted) {
  NamedRows items;
  const auto collect = [&items](BytesView row_key, BytesView bytes) {
    if (holds_live(bytes)) items.emplace_back(name_in(row_key), Row());
    return items.size() <= kStoredMembersMax;
  };
  RowId last;
  last.fill('\xff');
  for (const Collection& one : kCollections)
    if (key.holds(one) && is_wanted(one))
      key.walk_items_between(one.tag, {}, last, false, std::cref(collect));
  if (items.size() > kStoredMembersMax)
    return {Errc::too_large, "found more than " + std::to_string(kStoredMembersMax) +
                                 " items to move to the conflict journal; delete or set the key instead"};
  for (auto& [name, row] : items) row = key.get(name).value_or(Row());
  return items;
}

NamedRows items_of_versions(const KeyState& key, size_t first_version) {
  NamedRows items;
  const std::vector<ListVersion> versions = versions_of(key);
  for (size_t i = first_version; i < versions.size(); ++i)
    walk_version(key, versions[i], [&items](BytesView row_key, BytesView bytes) {
      items.emplace_back(name_in(row_key), decode_stored(name_in(row_key), bytes));
      return true;
    });
  return items;
}

bool has_seen(const Settling& by, const std::vector<Live>& values, bool with_totals) {
  return std::ranges::all_of(
      values, [&](const Live& l) { return (l.is_total() && !with_totals) || by.seen.contains(l.dot); });
}

bool has_seen(const Settling& by, const NamedRows& items) {
  return std::ranges::all_of(items, [&](const auto& item) { return has_seen(by, item.second.live, true); });
}

// Returns whether the user has seen all that write_back() would replace by the conflict's value.
Result<bool> has_seen_replaced(const Settling& by, const KeyState& key, const Conflict& conflict) {
  if (is_whole_list(conflict)) return has_seen(by, items_of_versions(key, 0));
  if (!has_seen(by, values_at(key, conflict), conflict.what != Hidden::added)) return false;
  if (conflict.field || conflict.what == Hidden::added) return true;
  const Result<NamedRows> items = items_of(
      key, [&](const Collection& one) { return !is_hidden_type(conflict) || one.tag < conflict.row; });
  if (!items) return items.error();
  return has_seen(by, *items);
}

// -- Building the update

Part record_part(const Dot& dot, const RowName& name, const Row& row, const Live& l) {
  if (name.tag == RowTag::field || name.tag == RowTag::scored)
    return maps::field_journal_part(dot, name.tag, l, row);
  return journal_part(dot, data_type(name.tag).record(row, l));
}

// The part names single dots, as the removal of expired values does, so the row's other values stay.
void remove_named(const RowName& name, const Live& l, Delta& delta) {
  Part* part = find_part(delta, name);
  if (part == nullptr) part = &delta.parts.emplace_back(Part{.name = name});
  if (l.is_total())
    part->raise_baseline(l.dot.actor, {l.dot.counter, l.sum});
  else
    part->extra.insert(l.dot);
}

void remove_loser_of_item(const KeyState& key, const Conflict& loser, Delta& delta) {
  const RowName name = row_of_item(loser);
  const Row row = key.get(name).value_or(Row());
  const Live* winner = register_of(row).winner;
  for (const Live& l : row.live) {
    // Equal entries of a stream are listed as one conflict.
    const bool is_loser = l.is_total()
                              ? loser.what == Hidden::added
                              : loser.what == Hidden::value && &l != winner && l.value == loser.value;
    if (!is_loser) continue;
    remove_named(name, l, delta);
    // The winner still has the value. Records of all members of a large copy would overflow the journal.
    if (l.is_copied_sum && l.value == winner->value && l.until_ms <= winner->until_ms &&
        l.field_until_ms <= winner->field_until_ms)
      continue;
    if (Part record = record_part(delta.dot(), name, row, l); find_part(delta, record.name) == nullptr)
      delta.parts.push_back(std::move(record));
  }
}

// A losing score can decide which score of ZADD GT or LT wins.
bool changes_winner(const KeyState& key, const Part& removal) {
  if (removal.name.tag != RowTag::scored || removal.context != Part::kNoContext) return false;
  Row row = key.get(removal.name).value_or(Row());
  const Dot winner = register_of(row).winner->dot;
  std::erase_if(row.live, [&](const Live& l) { return !l.is_total() && removal.extra.contains(l.dot); });
  return register_of(row).winner->dot != winner;
}

void remove_loser_of_string(const KeyState& key, const Conflict& loser, Delta& delta) {
  if (loser.what == Hidden::added) {
    for (const HeldRow& total : key.totals()) {
      if (total.row.live.empty()) continue;
      Part part = data_type(RowTag::total).remove_row(key, total.name, total.row, delta.dot(), delta.parts);
      delta.parts.push_back(std::move(part));
    }
    return;
  }
  // The heads of one family are one value.
  const KeyState expanded = strings::has_heads(key) ? with_expanded_heads(key) : key;
  for (const Live& value : expanded.string().live) {
    const JournalRecord record = record_of(value, expanded);
    if (record.loser != loser.dot) continue;
    delta.parts.push_back(journal_part(delta.dot(), record));
    const Live& stored = *find(key.string().live, value.dot);
    for (const Live& l : key.string().live)
      if (&l == &stored || (l.is_head() && stored.is_head() && are_of_one_family(l, stored)))
        remove_named(string_row(), l, delta);
  }
}

void remove_items(const KeyState& key, const NamedRows& items, Delta& delta) {
  for (const auto& [name, row] : items) {
    Part part = data_type(name.tag).remove_row(key, name, row, delta.dot(), delta.parts);
    delta.parts.push_back(std::move(part));
  }
}

// write_back() removes the collection that hides another one like a delete, which journals only hidden
// values.
Status journal_shown_collection(const KeyState& key, Delta& delta) {
  const Result<NamedRows> items =
      items_of(key, [&](const Collection& one) { return one.type == key.type(); });
  if (!items) return items.error();
  std::vector<Part> records;
  for (const auto& [name, row] : *items)
    for (const Live& l : row.live)
      if (Part record = record_part(delta.dot(), name, row, l);
          !std::ranges::binary_search(delta.parts, record.name, {}, &Part::name))
        records.push_back(std::move(record));
  delta.parts.append_range(records);
  sort_parts(delta.parts);
  return ok();
}

// Refuses an update whose records would evict earlier records (bound_journal()).
Result<Mutation> if_journal_has_room(const KeyState& key, Result<Mutation>&& write) {
  if (!write || !write->delta) return std::move(write);
  size_t stored = 0, records = 0, bytes = 0;
  key.walk_stored(RowTag::journal, [&](BytesView, BytesView row) {
    if (holds_live(row)) ++stored, bytes += row.size();
    return true;
  });
  for (const Part& part : write->delta->parts)
    if (part.name.tag == RowTag::journal && !part.live.empty()) ++records, bytes += part.subject.size();
  if (stored == 0 || (stored + records <= kJournalRecordsMax && bytes <= kJournalBytesMax))
    return std::move(write);
  return {Errc::too_large,
          "the key's conflict journal is full; drop its lost values, and settle the rest then"};
}

bool takes_increments(const std::vector<Live>& values, BytesView value) {
  const Live alone = sibling({}, {}, value);
  Register after;
  after.count(alone, std::nullopt);
  for (const Live& l : values)
    if (l.is_total()) after.count(l, std::nullopt);
  return after.is_sum();
}

// Replaces only the siblings, as a SET with a context does.
Result<Mutation> write_beneath_increments(const Settling& by, const Conflict& loser,
                                          const std::vector<Live>& values) {
  NamedContext replaced;
  std::vector<BasisWrite> basis;
  for (const Live& l : values) {
    if (l.is_total()) continue;
    const bool is_loser = l.hlc == loser.hlc && l.value == loser.value;
    if (is_loser) basis = l.basis;
    replaced.dots.push_back({l.dot, std::nullopt, 0, !is_loser});
  }
  Result<Mutation> out =
      loser.field ? any_field::set_with_context(by.replica, by.key, {*loser.field, loser.value}, replaced,
                                                by.dot, loser.hlc, loser.row)
                  : strings::set_with_context(by.replica, by.key, loser.value, replaced, by.dot, loser.hlc);
  if (out && !loser.field) out->until_ms = loser.until_ms;
  // A score includes the increments that its own writer had seen, and not those that the winner's had.
  if (out && loser.row == RowTag::scored)
    for (Live& l : find_part(out->update(), row_of_item(loser))->live)
      if (l.dot == by.dot) l.basis = basis;
  return out;
}

// Gives the written value of a hash field the TTL that the loser's own region has given it, in place of the
// winner's TTL.
Result<Mutation> with_field_ttl_of(const Conflict& loser, const KeyState& key, Result<Mutation>&& write) {
  if (!write || !write->delta || !loser.field || loser.row != RowTag::field || loser.what != Hidden::value)
    return std::move(write);
  const Row row = key.stored(row_of_item(loser));
  const auto own = std::ranges::find_if(
      row.live, [&](const Live& l) { return l.dot == loser.dot && !l.is_field_timer && !l.is_total(); });
  if (own == row.live.end() || !any_field_ttl(row.live)) return std::move(write);
  for (Live& l : find_part(write->update(), row_of_item(loser))->live) {
    if (!l.is_added() || l.is_field_timer || l.dot != write->update().dot()) continue;
    l.field_until_ms = has_only_concurrent_ttl(row, *own) ? kNever : field_deadline(row, *own);
    l.since_ms = 0;
    l.basis.clear();
  }
  return std::move(write);
}

// No winning value has the update's own dot, so write_back() journals the winning value.
Result<Mutation> replace_if_seen(const Settling& by, const KeyState& key, const Conflict& conflict, Hlc hlc) {
  const Result<bool> is_seen = has_seen_replaced(by, key, conflict);
  if (!is_seen) return is_seen.error();
  if (!*is_seen) return has_changed();
  return write_back(by.replica, by.key, conflict, by.dot, by.dot, hlc);
}

}  // namespace

Result<Mutation> keep_winner(const Settling& by, std::span<const Conflict> losers) {
  const KeyState key(by.replica, by.key, KeyState::to_read);
  Delta delta = key.begin_delta(by.dot);
  delta.contexts.push_back(key.clock());
  if (std::ranges::any_of(losers, is_whole_list)) {
    if (!has_seen(by, items_of_versions(key, 0))) return has_changed();
    collection_type(RowTag::item).journal_version_conflicts(key, by.dot, delta.parts);
    remove_items(key, items_of_versions(key, 1), delta);
  }
  for (const Conflict& loser : losers) {
    if (is_whole_list(loser)) continue;
    if (!has_seen(by, values_at(key, loser), loser.what == Hidden::added)) return has_changed();
    if (!is_hidden_type(loser)) {
      (loser.field ? remove_loser_of_item : remove_loser_of_string)(key, loser, delta);
      continue;
    }
    const auto items = items_of(key, [&](const Collection& one) { return one.hidden == loser.what; });
    if (!items) return items.error();
    if (!has_seen(by, *items)) return has_changed();
    remove_items(key, *items, delta);
  }
  if (delta.parts.empty()) return has_changed();
  if (delta.any_part([&key](const Part& part) { return changes_winner(key, part); }))
    return {Errc::invalid, "another score would win then; resolve all conflicts of the member together"};
  retire_layers(key, key.string(), delta);
  sort_parts(delta.parts);
  return if_journal_has_room(key, Mutation{std::move(delta), 1, {}});
}

Result<Mutation> take_loser(const Settling& by, const Conflict& loser) {
  const KeyState key(by.replica, by.key, KeyState::to_read);
  if (loser.row == RowTag::entry && loser.field)
    return {Errc::invalid, "a stream keeps both entries if you restore the losing entry by its id"};
  if (loser.what == Hidden::value)
    if (const std::vector<Live> values = values_at(key, loser); takes_increments(values, loser.value)) {
      if (!has_seen(by, values, false)) return has_changed();
      return if_journal_has_room(key,
                                 with_field_ttl_of(loser, key, write_beneath_increments(by, loser, values)));
    }
  Result<Mutation> out = with_field_ttl_of(loser, key, replace_if_seen(by, key, loser, loser.hlc));
  if (!out || !out->delta || !is_hidden_type(loser)) return if_journal_has_room(key, std::move(out));
  const auto behind = items_of(key, [&](const Collection& one) { return one.hidden > loser.what; });
  if (!behind) return behind.error();
  if (!has_seen(by, *behind)) return has_changed();
  if (const Status saved = journal_shown_collection(key, out->update()); !saved) return saved.error();
  remove_items(key, *behind, out->update());
  sort_parts(out->update().parts);
  return if_journal_has_room(key, std::move(out));
}

Result<Mutation> write_merged(const Settling& by, const Conflict& loser, BytesView value) {
  const KeyState key(by.replica, by.key, KeyState::to_read);
  if (is_hidden_type(loser) || loser.row == RowTag::entry)
    return {Errc::invalid, "values of different types, and entries of a stream, cannot be merged"};
  // Under another dot, the merged value does not take the place of the loser's journal record.
  const Conflict merged{.row = loser.field ? loser.row : RowTag::string,
                        .what = is_whole_list(loser) ? Hidden::list : Hidden::value,
                        .field = loser.field,
                        .value = Bytes(value),
                        .dot = by.dot,
                        .until_ms = loser.field ? loser.until_ms : key.deadline()};
  return if_journal_has_room(key, replace_if_seen(by, key, merged, loser.shown_hlc));
}

Result<Mutation> restore_lost(const Settling& by, const Conflict& lost, Hlc hlc) {
  const KeyState key(by.replica, by.key, KeyState::to_read);
  if (lost.row == RowTag::extent)
    return {Errc::invalid, "the pieces of a string may overlap later writes, so restore them by their ids"};
  if (!std::ranges::all_of(lost.by, [&](const Dot& dot) { return by.seen.contains(dot); }))
    return has_changed();
  const bool only_adds =
      lost.what == Hidden::added || lost.what == Hidden::element || lost.row == RowTag::entry;
  if (only_adds) return write_back(by.replica, by.key, lost, by.dot, by.dot, hlc);
  return replace_if_seen(by, key, lost, hlc);
}

}  // namespace atolldb::crdt::settlements
