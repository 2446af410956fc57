// Merges deltas (rules 1, 2, 4 and 10 of docs/internals/data-model.md). Each row is read, merged with its
// *part* of the delta, and stored. A stored row's context keeps only the dots that the version vector lacks.
#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry_rules.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/replica/replica.h"
#include "crdt/rows/fences.h"
#include "crdt/rows/field_index.h"
#include "crdt/rows/row_codec.h"
#include "crdt/rows/row_type.h"

namespace atolldb::crdt {

namespace {

bool adds_nothing(const Part& part) {
  return part.context == Part::kNoContext && part.extra.empty() && part.live.empty() && !part.baseline &&
         part.baselines.empty() && part.timers.empty();
}

// Whether an absent row is still absent after the part is merged. `rests` are the delta's contexts, minus the
// dots that the version vector covers.
bool leaves_nothing(const Part& part, const std::vector<DotSet>& rests) {
  return part.live.empty() && !part.baseline && part.baselines.empty() && part.timers.empty() &&
         part.fences.empty() && part.extra.empty() &&
         (part.context == Part::kNoContext || rests[part.context].empty());
}

bool is_fence_part(const Part& part) { return part.name.tag == RowTag::total && part.name == fence_row(); }

struct Seen {
  const DotSet* context = nullptr;
  const DotSet& extra;
  bool contains(const Dot& dot) const { return by_clock(dot) || extra.contains(dot); }
  // Only a version vector, not `extra`, supersedes a total. Other removals of totals use baselines (rule 4).
  bool contains(const Live& l) const { return l.is_total() ? by_clock(l.dot) : contains(l.dot); }
  bool by_clock(const Dot& dot) const { return context != nullptr && context->contains(dot); }
};

Seen seen_of(const Part& part, const std::vector<DotSet>& contexts) {
  return {part.context == Part::kNoContext ? nullptr : &contexts[part.context], part.extra};
}

// Whether the part adds the live dot, or explicitly keeps it.
bool stands_in(const Part& part, const Live& l) {
  const Live* named = find(part.live, l.dot);
  return named != nullptr && (named->standing || find_like(part.live, l) != nullptr);
}

// Whether an incoming sync has passed the row, so that the sender's version vector applies to it (rule 11).
bool has_arrived(BytesView prefix, const RowName& name, BytesView cursor) {
  if (canary("clock_before_range")) return true;
  return is_item(name.tag) ? row_key(prefix, name) <= cursor : prefix <= cursor;
}

enum class ItemsHeld : uint8_t { all, live, none };

// Reads the rows that a clear changes, and returns which items are among them. If any item lacks a live dot,
// only the live items are read. If there are more than `items_max` items, no item is read, and the clear
// continues in the background.
ItemsHeld walk_to_clear(const Replica& replica, BytesView prefix, size_t items_max,
                        std::vector<HeldRow>& out) {
  Rows& rows = replica.rows();
  size_t items = 0, before = 0;
  bool at_journal = false;  // If set, a second walk resumes after the journal rows.
  bool at_idle = false;
  const auto visit = [&](BytesView key, BytesView bytes) {
    const std::optional<RowKeyParts> row = parse_row_key(key);
    ensure(row.has_value(), "the store holds row keys");
    at_journal = row->name.tag == RowTag::journal;
    at_idle = is_item(row->name.tag) && !holds_live(bytes);
    if (at_journal || at_idle) return false;
    if (!is_item(row->name.tag))
      ++before;
    else
      items += held_weight(bytes);
    if (items > items_max) return false;
    out.push_back(held_row(*row, key, bytes, true));
    return true;
  };
  if (replica.sweeps().find(prefix) != nullptr) {
    rows.walk(prefix, items_begin(prefix), std::cref(visit));
    return ItemsHeld::none;
  }
  const Bytes end = key_end(prefix);
  rows.skim(prefix, end, std::cref(visit));
  if (at_journal) rows.walk(tag_end(prefix, RowTag::journal), end, std::cref(visit));
  const ItemsHeld held = at_idle ? ItemsHeld::live : ItemsHeld::all;
  if (held == ItemsHeld::live) {
    out.resize(before);
    items = 0;
    const auto visit_live = [&](BytesView key, BytesView bytes) {
      return !holds_live(bytes) || visit(key, bytes);
    };
    for (const Collection& one : kCollections)
      rows.walk_live(prefix, tag_begin(prefix, one.tag), tag_end(prefix, one.tag), std::cref(visit_live));
  }
  if (items <= items_max) return held;
  out.resize(before);
  return ItemsHeld::none;
}

// Notes the delete marks that drop_baselines() has left in place for a timer which is now removed.
void release_marks(Rows& rows, BytesView prefix, const Timer& timer) {
  if (!timer.scope || !timer.scope->trusts_marks) return;
  const auto visit = [&](BytesView key, BytesView bytes) {
    const RowName name = name_in(key);
    if (const Row row = decode_stored(name, bytes); needs_baseline(timer, name, row))
      rows.note_old_baselines(key, old_baselines(row));
    return true;
  };
  rows.walk(tag_begin(prefix, RowTag::total), tag_end(prefix, RowTag::total), std::cref(visit));
}

// Merges the part's timers (EXPIRE records) into the row, by the same rules as values.
void merge_timers(HeldRow& held, const Part& part, const Seen& seen,
                  const std::function<bool(const Dot&)>& is_gone,
                  const std::function<void(const Timer&)>& on_removal) {
  std::vector<Timer>& timers = held.row.timers;
  const auto stands = [&](const Dot& dot) {
    return find(part.live, dot) != nullptr || find(part.timers, dot) != nullptr;
  };
  std::erase_if(timers, [&](const Timer& timer) {
    if (!seen.contains(timer.dot) || stands(timer.dot)) return false;
    on_removal(timer);
    return held.changed = true;
  });
  held.left_timers = !timers.empty() && !part.adds_timer();
  for (const Timer& timer : part.timers) {
    if (const auto same = std::ranges::find(timers, timer.dot, &Timer::dot); same != timers.end()) {
      if (!timer.is_closed() || same->is_closed()) continue;
      on_removal(*same);
      *same = timer;
    } else {
      if (is_gone(timer.dot)) continue;
      insert_sorted(timers, timer);
      held.left_timers = held.left_timers || timer.is_closed();
    }
    held.changed = true;
  }
}

// A basis is encoded with the expiry times, but must not make the whole partition check for expiry.
bool has_only_basis(const Row& row) {
  return row.timers.empty() && std::ranges::all_of(row.live, [](const Live& l) {
           return l.until_ms == kNever && !l.timed && l.renewed_ms == 0 && l.since_ms == 0 &&
                  l.earlier.empty() && !has_field_ttl(l);
         });
}

// Returns the row's earliest expiry time, without the times of values that a timer has overruled. Those times
// lose their entries in the expiry index (rule 112), so they must not stand in for a later expiry time.
uint64_t deadline_to_index(const Row& row) {
  if (row.timers.empty()) return row.first_deadline();
  uint64_t out = std::ranges::min_element(row.timers, {}, &Timer::until_ms)->until_ms;
  for (const Live& l : row.live) {
    const auto overrules = [&l](const Timer& timer) {
      return !timer.is_closed() && std::ranges::binary_search(timer.names, l.dot);
    };
    if (std::ranges::none_of(row.timers, overrules)) out = std::min(out, l.until_ms);
  }
  return out;
}

void note_stored_times(HeldRow& held) {
  held.first_deadline = deadline_to_index(held.row);
  held.first_fence_s = first_fence_s(held.row);
  if (const std::optional<FieldTimes> times = field_times(held.row)) held.first_field_ms = times->first_ms;
}

// Completes `held`, which has its name and row key, from the stored row.
void decode_to_write(HeldRow& held, BytesView bytes) {
  held.present = true;
  held.row = decode_stored(held.name, bytes);
  held.held_value = holds_value(held.name.tag, held.row);
  held.digest = digest_of_row(held.row_key, held.name.tag, bytes);
  held.context_before = held.row.context;
  if (is_dated(bytes)) note_stored_times(held);
  held.old_baselines = old_baselines(held.row);
}

// If the part removes the only value of a stored item, holds the item as emptied and returns true.
bool hold_as_emptied(HeldRow& held, BytesView bytes, const Part& part, const Seen& seen) {
  if (!is_item(part.name.tag)) return false;
  const std::optional<Dot> dot = collection_type(part.name.tag).plain_dot(bytes);
  if (!dot || !seen.contains(*dot) || find(part.live, *dot) != nullptr) return false;
  held.present = held.changed = true;
  held.held_value = key_type_of(part.name.tag) != Type::none;
  held.digest = row_digest_of(held.row_key, bytes.substr(0, bytes.size() - kPlainRowTail.size()));
  return true;
}

// Only the field that is due first gives its hash an entry in the expiry index. A hash has an entry even if
// all of its timers are those of HPERSIST, because a restarted replica learns from the index that it has
// timers.
void index_field_deadline(Rows& rows, BytesView prefix, const HeldRow& held) {
  const std::optional<FieldTimes> times = field_times(held.row);
  if (!times || (held.first_field_ms != 0 && held.first_field_ms <= times->first_ms)) return;
  if (FieldIndex(rows, prefix).next_after(0).value_or(kNever) >= times->first_ms)
    rows.note_deadline(prefix, times->first_ms == kNever ? 1 : times->first_ms);
}

// Lists the index entries of the held members of a sorted set: before a merge to erase them, and afterwards
// to insert them. A row that is changed before the merge has lost values to a clear, which the index still
// has.
void list_members(Rows& rows, BytesView prefix, const std::vector<HeldRow>& all, bool are_merged,
                  std::vector<SortTree::Change>& out) {
  const auto list = [&](const Row& row) {
    if (!row.live.empty()) out.push_back({row_type(RowTag::scored).sort_key(row), are_merged});
  };
  for (const HeldRow& held : all)
    if (held.name.tag == RowTag::scored)
      held.changed && !are_merged ? list(stored_row(rows, prefix, held.name)) : list(held.row);
}

void note_late_items(Rows& rows, BytesView prefix, const std::vector<HeldRow>& merged) {
  const auto added = std::ranges::find_if(merged, [](const HeldRow& held) {
    return is_item(held.name.tag) && !held.digest && !held.row.live.empty();
  });
  if (added != merged.end())
    rows.note_late(collection_type(added->name.tag).count_late(rows, prefix, merged));
}

// Adds the key to the expiry index if the row's earliest expiry time has become earlier. The time 1 requests
// an immediate check of a row that has too many timers, or timers without values.
void index_deadline(Rows& rows, BytesView prefix, const HeldRow& held) {
  if (!deadlines_are_indexed()) return;
  if (held.name.tag == RowTag::field) index_field_deadline(rows, prefix, held);
  const uint64_t first = deadline_to_index(held.row);
  if (first < held.first_deadline) rows.note_deadline(prefix, first);
  const bool has_many_lives = held.row.timers.size() > 2 * kExpiredLivesKept;
  if ((held.left_timers && held.row.live.empty()) || has_many_lives) rows.note_deadline(prefix, 1);
}

}  // namespace

bool deadlines_are_indexed() { return !canary("deadline_not_indexed"); }

HeldRow held_row(const RowKeyParts& parts, BytesView row_key, BytesView bytes, bool to_write) {
  HeldRow held;
  held.name = parts.name;
  held.present = true;
  if (to_write) {
    held.row_key = row_key;
    decode_to_write(held, bytes);
  } else {
    held.row = decode_stored(parts.name, bytes);
  }
  return held;
}

Row stored_row(Rows& rows, BytesView prefix, const RowName& name) {
  Bytes bytes;
  return rows.get(row_key(prefix, name), bytes) ? decode_stored(name, bytes) : Row{};
}

bool has_rows_from_items_on(Rows& rows, BytesView prefix) {
  bool found = false;
  rows.skim(items_begin(prefix), key_end(prefix), [&found](BytesView, BytesView) { return !(found = true); });
  return found;
}

void note_item(Rows& rows, BytesView prefix, const RowName& name, bool was_stored, const Row& row) {
  if (!is_item(name.tag)) return;
  using State = Rows::ItemState;
  rows.note_item(prefix, name, was_stored,
                 row.empty()        ? State::erased
                 : row.live.empty() ? State::idle
                                    : State::live);
}

// Returns the dots that rows need not keep in their contexts. While scans run, this is the version vector
// from before the oldest scan (rule 10).
const DotSet& Replica::retained() const {
  return scans_.empty() || canary("scan_strips_all") ? clock_ : scans_.oldest_clock();
}

HeldRow Replica::hold(const At& at, const RowName& name) const {
  HeldRow held;
  held.name = name;
  held.row_key = row_key(at.prefix, name);
  Bytes bytes;
  if (!rows_.get(held.row_key, bytes)) return held;
  decode_to_write(held, bytes);
  held.changed = sweeps_.strip(at.prefix, name, held.row);
  return held;
}

// Reads the rows that these parts may change, in order, except absent rows that stay absent. A clear may
// change every item. A local write reuses the rows that its mutator has cached with remember(). `whole` is
// false for parts from a sync, where a header's part does not imply that the items' totals are removed.
std::vector<HeldRow> Replica::hold_rows(const At& at, const std::vector<Part>& parts,
                                        const std::vector<DotSet>& contexts, const std::vector<DotSet>& rests,
                                        bool whole, bool& holds_all_values) {
  std::vector<HeldRow> out;
  const bool clears =
      !parts.empty() && parts.front().name.tag == RowTag::header && !adds_nothing(parts.front());
  bool knows_strings = false, knows_items = false;
  if (remembered_ && remembered_->prefix == at.prefix && !(clears && remembered_->item_rows)) {
    out = std::move(remembered_->rows);
    knows_strings = true;
    holds_all_values = knows_items = !remembered_->item_rows;
  } else if (clears) {
    knows_strings = true;
    const ItemsHeld held = walk_to_clear(*this, at.prefix, cleared_at_once_max_, out);
    knows_items = held == ItemsHeld::all;
    holds_all_values = held != ItemsHeld::none;
    if (held == ItemsHeld::none) {
      DotSet seen = parts.front().extra;
      if (parts.front().context != Part::kNoContext) seen.join(contexts[parts.front().context]);
      sweeps_.begin(at.prefix, seen, whole && !ahead_.any(clock_) && seen.covers(clock_));
      counts_.note_clear(at.prefix);
    }
  }
  remembered_.reset();
  out.reserve(out.size() + parts.size() + 1);
  // New rows are appended in the order of the parts. The final sort merges them with the rows read above.
  const auto first_added = static_cast<ptrdiff_t>(out.size());
  const auto is_held = [&](const RowName& name) {
    return std::ranges::binary_search(out.begin(), out.begin() + first_added, name, {}, &HeldRow::name) ||
           (!out.empty() && out.back().name == name);
  };
  // A header holds only a context, so it is stored only while it is listed in `waiting_`.
  if (!knows_strings && !waiting_.empty() &&
      std::ranges::any_of(parts, [](const Part& part) { return is_item(part.name.tag); }))
    out.push_back(hold(at, header_row()));
  Bytes bytes;
  for (const Part& part : parts) {
    const RowTag tag = part.name.tag;
    const bool known = is_item(tag) ? knows_items : tag != RowTag::journal && knows_strings;
    if (is_held(part.name) || (known && leaves_nothing(part, rests)) || is_fence_part(part)) continue;
    HeldRow& held = out.emplace_back();
    held.name = part.name;
    held.row_key = row_key(at.prefix, part.name);
    if (known) continue;
    if (!rows_.get(held.row_key, bytes)) {
      // The collection may be new. One search then shows that all further items are absent, too.
      if (&part == parts.data() && parts.size() >= kPartsWorthSearch && !is_copy_)
        knows_items = knows_items || !has_rows_from_items_on(rows_, at.prefix);
    } else if (clears || !sweeps_.empty() || (tag == RowTag::scored && !is_copy_) ||
               !hold_as_emptied(held, bytes, part, seen_of(part, contexts))) {
      decode_to_write(held, bytes);
      held.changed = sweeps_.strip(at.prefix, part.name, held.row);
    }
  }
  const auto by_name = [](const HeldRow& a, const HeldRow& b) { return a.name < b.name; };
  if (!std::ranges::is_sorted(out, by_name)) std::ranges::sort(out, by_name);
  return out;
}

void Replica::merge(const At& at, HeldRow& held, const Part& part, const std::vector<DotSet>& contexts,
                    const std::vector<DotSet>& rests, const DotSet* excluded) const {
  Row& row = held.row;
  const Seen seen = seen_of(part, contexts);
  // The writes of a draft carry no fences yet, and follow all stored fences.
  const bool has_fences = (!row.fences.empty() || !part.fences.empty()) && !is_copy_;
  if (has_fences) reveal_hidden(row);
  if (!row.live.empty()) {
    const auto voided = [&](const Live& l) {
      if (canary("wall_clock_first") && !part.live.empty() && part.live.front().hlc < l.hlc) return false;
      if (canary("element_kept") && !part.live.empty()) return false;
      return seen.contains(l) && !stands_in(part, l);
    };
    if (std::erase_if(row.live, voided) > 0) held.changed = true;
  }
  // A dot that is in the version vector but in no row was removed, so it must not be added again. The
  // exception is an update that is merged in steps, whose dot enters the version vector first.
  const auto gone = [&](const Live& l) {
    return (clock_.contains(l.dot) && (!in_step_ || l.superseded) && !canary("removed_returns")) ||
           (!l.is_total() &&
            ((canary("remove_by_name") ? !row.context.empty() : row.context.contains(l.dot)) ||
             (excluded != nullptr && excluded->contains(l.dot)))) ||
           (pull_ && pull_->clock.contains(l.dot) && has_arrived(at.prefix, part.name, pull_->cursor));
  };
  const auto is_dot_gone = [&](const Dot& dot) { return gone({.dot = dot}); };
  const auto on_removal = [&](const Timer& timer) {
    if (!is_copy_) release_marks(rows_, at.prefix, timer);
  };
  if (!row.timers.empty() || !part.timers.empty()) merge_timers(held, part, seen, is_dot_gone, on_removal);
  for (const Live& l : part.live) {
    const bool overrides = l.superseded && std::erase_if(row.live, std::bind_front(&Live::overrides, &l)) > 0;
    if (!overrides && (l.standing || find_like(row.live, l) != nullptr || gone(l))) continue;
    if (canary("sibling_dropped") && part.name.tag == RowTag::string) row.live.clear();
    insert_sorted(row.live, l);
    row.subject = part.subject;
    held.changed = true;
  }
  // Only a version vector also voids all siblings that a fence has hidden.
  const auto ends_fence = [&seen](const Dot& dot) { return seen.context != nullptr && seen.contains(dot); };
  if (has_fences && crdt::merge_fences(row, part.fences, ends_fence, is_dot_gone)) held.changed = true;
  const RowType& type = row_type(part.name.tag);
  if (type.merge(part, row)) held.changed = true;
  if (row.live.empty()) row.subject.clear();
  if (!type.format.keeps_context) return;
  const DotSet* rest = part.context == Part::kNoContext ? nullptr : &rests[part.context];
  if ((rest == nullptr || rest->empty()) && part.extra.empty()) return;
  DotSet context = rest == nullptr ? part.extra : join(*rest, part.extra);
  for (const Live& l : part.live) context.erase(l.dot);
  for (const Timer& timer : part.timers) context.erase(timer.dot);
  if (canary("context_not_kept")) return;
  row.context.join(context);
}

// Merges the parts of one key; the header's part, if any, comes first. `joins` are the dots to add to the
// version vector, or null in a sync or repair. A step of a large update passes its section's `fences`.
void Replica::merge_key(const At& at, const std::vector<DotSet>& contexts, const std::vector<Part>& parts,
                        const DotSet* joins, const Part* fences) {
  // The writes of a draft carry no fences yet, and follow all stored fences.
  if (is_copy_ || parts.empty()) return merge_rows(at, contexts, parts, joins);
  const Part* carried = fences != nullptr ? fences : find_fence_part(parts);
  if ((carried == nullptr && !may_have_fences(at.key.database())) ||
      merge_fences(at, contexts, carried, joins == nullptr))
    return merge_rows(at, contexts, parts, joins);
  std::vector<Part> records;
  std::ranges::copy_if(parts, std::back_inserter(records),
                       [](const Part& part) { return part.name.tag == RowTag::journal; });
  merge_rows(at, contexts, records, joins);
}

void Replica::merge_rows(const At& at, const std::vector<DotSet>& contexts, const std::vector<Part>& parts,
                         const DotSet* joins) {
  // A running scan ends with this update's delta, so the scan needs no context of it. That matters with
  // slots, where the scan of one partition can outlast millions of writes.
  const DotSet& known = placement_.by_slots ? clock_ : retained();
  std::vector<DotSet> rests(contexts.size());
  for (size_t i = 0; i < contexts.size(); ++i)
    if (!in_staged_chunk_ && !known.covers(contexts[i])) rests[i] = minus(contexts[i], known);
  bool holds_all_values = false;
  std::vector<HeldRow> rows = hold_rows(at, parts, contexts, rests, joins != nullptr, holds_all_values);
  std::vector<SortTree::Change> members;
  if (!is_copy_) list_members(rows_, at.prefix, rows, false, members);

  auto held = rows.begin();
  const HeldRow* header = !rows.empty() && rows.front().name.tag == RowTag::header ? &rows.front() : nullptr;
  for (const Part& part : parts) {
    while (held != rows.end() && held->name < part.name) ++held;
    const bool excludes = is_item(part.name.tag) && header != nullptr && !canary("clear_by_element");
    if (held != rows.end() && held->name == part.name && !is_fence_part(part)) {
      const bool was_stripped = std::exchange(held->changed, false);
      merge(at, *held, part, contexts, rests, excludes ? &header->row.context : nullptr);
      if (held->changed && joins == nullptr) ++synced_changes_;
      held->changed = held->changed || was_stripped;
    }
    if (part.name.tag != RowTag::header || adds_nothing(part)) continue;
    const Seen seen = seen_of(part, contexts);
    for (HeldRow& row : rows) {  // A clear empties the items, except for totals, which need their own parts.
      if (!is_item(row.name.tag)) continue;
      std::erase_if(row.row.live, [&](const Live& l) {
        if (l.is_total() || !seen.contains(l.dot)) return false;
        row.row.context.insert(l.dot);
        return row.changed = true;
      });
      if (row.row.live.empty()) row.row.subject.clear();
    }
  }
  const auto adds = [](const Part& part) { return !part.live.empty(); };
  if (canary("remove_without_dot") && std::none_of(parts.begin(), parts.end(), adds)) joins = nullptr;
  // A superseded anchor, a closed timer or a fence can arrive before the update that has added it.
  const auto has_older_dot = [](const Part& part) {
    return part.closes_timer() || !part.fences.empty() || std::ranges::any_of(part.live, &Live::superseded);
  };
  if (joins == nullptr || std::ranges::any_of(parts, has_older_dot)) ahead_.add(clock_, at.leaf, parts);
  // This comes later, so that `ahead_` still has the update's dot when a further section is merged.
  if (joins != nullptr) clock_.join(*joins);
  if (!is_copy_ && !parts.empty() && (joins == nullptr || parts.front().name.tag != RowTag::header))
    note_late_items(rows_, at.prefix, rows);
  count_change(at, rows, holds_all_values);
  for (HeldRow& row : rows) store_row(at, row, true);
  if (!is_copy_) list_members(rows_, at.prefix, rows, true, members);
  sort_indexes_.note_changes(rows_, at.prefix, std::move(members));
  keep_name(at.prefix, at.key);
}

void Replica::store(const At& at, std::span<HeldRow> rows, bool holds_all_values) {
  count_change(at, rows, holds_all_values);
  for (HeldRow& held : rows) store_row(at, held, false);
}

void Replica::store_row(const At& at, HeldRow& held, bool caller_indexes_members) {
  Row& row = held.row;
  if (!row.context.empty()) row.context.subtract(retained());
  if (!retired_.empty() && !row.context.empty())
    row.context = restrict_to(row.context, [this](const Actor& actor) { return !is_retired(actor.node); });
  if (!held.changed && row.context == held.context_before) return;
  time_.forget_key();
  if (!row.context.empty())
    waiting_.wait_for_last(held.row_key, row.context);
  else if (!waiting_.empty())
    waiting_.remove(held.row_key);
  if (held.name.tag == RowTag::string) {
    counts_.note_timers(at.prefix, row);
    if (const uint32_t first_s = first_fence_s(row); first_s != held.first_fence_s)
      rows_.note_fences(at.prefix, held.first_fence_s, first_s);
  } else if (held.name.tag == RowTag::total && held.name == fence_row()) {
    const bool had_fences = held.old_baselines != 0, has_fences = !row.key_fences.empty();
    if (had_fences != has_fences)
      rows_.note_fences(at.prefix, had_fences ? Rows::kKeyFenceTime : 0,
                        has_fences ? Rows::kKeyFenceTime : 0);
  }
  if (is_item(held.name.tag))
    counts_.note_change(*this, {held.row_key, row, held.digest.has_value(), held.first_deadline});
  if (is_item_with_value(held.name.tag) && !(held.present && canary("changed_field_not_named")))
    named_.note_change(held.row_key, row, held.present);
  const bool is_indexed_later = (is_copy_ || caller_indexes_members) && held.name.tag == RowTag::scored;
  if ((is_sorted_item(held.name.tag) && !is_indexed_later) ||
      (held.name.tag == RowTag::field && (held.first_field_ms != 0 || any_field_ttl(row.live))))
    sort_indexes_.note_change(rows_, held.row_key, row, held.present);
  digests_.account_idle(at.leaf, held.row_key, held.old_baselines, old_baselines(row));
  note_item(rows_, at.prefix, held.name, held.present, row);
  if (!sweeps_.empty() && is_item(held.name.tag)) sweeps_.note_item(at.prefix, held.name, !row.live.empty());
  if (row.empty()) {
    if (held.changed && !canary("digest_left")) account(at.leaf, held.row_key, held.digest, std::nullopt);
    if (held.present) rows_.erase(held.row_key);
    return;
  }
  RowLayout layout;
  Bytes bytes = encode(row, held.name, &layout);
  if (held.changed)
    account(at.leaf, held.row_key, held.digest, digest_of_row(held.row_key, held.name.tag, bytes, layout));
  if (is_dated(bytes) && !has_only_basis(row)) {
    time_.note_dated();
    index_deadline(rows_, at.prefix, held);
  }
  // A busy queue raises its delete mark again and again, so the mark is noted once, and then by
  // drop_baselines() or release_marks().
  const bool is_noted = held.old_baselines != 0 && row.baseline && row.baseline->is_delete_mark();
  if (const uint64_t old = old_baselines(row); old != 0 && old != held.old_baselines && !is_noted)
    rows_.note_old_baselines(held.row_key, old);
  rows_.put(held.row_key, std::move(bytes), !held.present);
}

void Replica::drop_baselines(BytesView row_key, uint64_t which) {
  const std::optional<RowKeyParts> parts = parse_row_key(row_key);
  ensure(parts.has_value(), "baselines are noted with their row key");
  const At at{parts->key, Bytes(parts->prefix), placement_.leaf_of(parts->place.hash)};
  HeldRow held = hold(at, parts->name);
  if (held.name == fence_row()) return forget_fences(at, held);
  const bool is_mark = held.row.baseline && held.row.baseline->is_delete_mark();
  if (held.old_baselines != which && is_mark) return rows_.note_old_baselines(row_key, held.old_baselines);
  if (!held.present || held.old_baselines != which) return;
  const auto needs_it = [&held](const Timer& timer) { return needs_baseline(timer, held.name, held.row); };
  if (dated() && std::ranges::any_of(stored_row(rows_, at.prefix, string_row()).timers, needs_it)) {
    // The baseline waits until the timer is gone. Every emptied collection with a TTL has such a mark, so
    // marks wait for release_marks() instead of being polled.
    if (!is_mark) rows_.note_old_baselines(row_key, which);
    return;
  }
  remembered_.reset();
  drop_old_baselines(held.row);
  held.changed = true;
  store(at, held);
  keep_name(at.prefix);
}

// Trims the retained contexts of the rows that waited for a dot in `covered`.
void Replica::strip_covered(const DotSet& covered) {
  if (!waiting_.empty()) strip_rows(waiting_.take(covered));
}

// Requires: the rows have been taken from `waiting_`.
void Replica::strip_rows(const std::vector<Bytes>& row_keys) {
  std::set<BytesView> long_keys;
  for (const Bytes& key : row_keys) {
    remembered_.reset();
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    ensure(parts.has_value(), "rows wait under their row key");
    At at{parts->key, Bytes(parts->prefix), placement_.leaf_of(parts->place.hash)};
    HeldRow held = hold(at, parts->name);
    if (!held.present) continue;
    store(at, held);
    if (held.row.context == held.context_before && !held.row.context.empty())
      waiting_.wait_for_last(key, held.row.context);
    if (is_of_long_key(key)) long_keys.insert(parts->prefix);
  }
  for (const BytesView prefix : long_keys) keep_name(prefix);
}

// Nodes are retired only if `issued` had arrived before all running scans began, because a scan needs the
// contexts of all later dots (rule 10).
void Replica::retire(const std::vector<NodeNumber>& nodes, const DotSet& issued) {
  if (!retained().covers(issued) || canary("gone_actors_stay")) return;
  for (const NodeNumber node : nodes)
    if (!is_retired(node)) retired_.insert(std::ranges::lower_bound(retired_, node), node);
}

// A row that waits for another node's dot is ignored here: it loses its retired dots when that dot arrives.
bool Replica::waits_for_retired() const {
  return std::ranges::any_of(retired_, [this](NodeNumber node) { return waiting_.any_of(node); });
}

void Replica::strip_retired(size_t rows_max) {
  for (const NodeNumber node : retired_) {
    const std::vector<Bytes> row_keys = waiting_.take(node, rows_max);
    rows_max -= row_keys.size();
    strip_rows(row_keys);
  }
}

// Requires: the version vector lacks the update's dot, which would make the section's values count as
// removed.
void Replica::merge_section(const Delta& delta, const SectionView& section) {
  if (section.parts.empty()) {
    remembered_.reset();
    clock_.join(delta.dots);
    return;
  }
  const At at = locate(section.key);
  merge_key(at, delta.contexts, section.parts, &delta.dots);
  if (rows_.indexes_any() && !section.parts.empty() && section.parts.front().name.tag == RowTag::header &&
      delta.dots.size() == 1)
    rows_.note_clear(at.prefix, delta, section);
}

bool Replica::apply(const Delta& delta, const ShortPath& short_path) {
  if (clock_.covers(delta.dots)) return false;
  if (delta.fold) {
    const DotSet dots = join(delta.fold->floors, delta.dots);
    clock_.join(dots);
    if (scans_.empty()) strip_covered(dots);
    return true;
  }
  ensure(delta.omitted == 0 && !has_half_merged_key(delta), "an update is applied whole, and to whole keys");
  for (size_t i = 0; i <= delta.more.size(); ++i) {
    if (i > 0) clock_.erase(delta.dot());
    if (!short_path || !short_path(delta.section(i))) merge_section(delta, delta.section(i));
  }
  if (scans_.empty()) strip_covered(delta.dots);
  return true;
}

bool Replica::ready(const Delta& delta) const {
  if (delta.fold) return clock_.covers(delta.fold->issued) || canary("fold_before_its_updates");
  if (!delta.after.empty() && !clock_.covers(delta.after)) return false;
  if (canary("adds_in_any_order")) return true;
  const auto lacks = [this](const Dot& dot) { return !clock_.contains(dot); };
  return !delta.any_part([&](const Part& part) {
    return (part.after_add > 0 && lacks({actor_of(part.name), part.after_add})) ||
           std::ranges::any_of(part.after, lacks);
  });
}

}  // namespace atolldb::crdt
