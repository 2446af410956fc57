#include "crdt/types/maps/field.h"

#include <algorithm>

#include "crdt/replica/journal.h"
#include "crdt/types/registers/folded_totals.h"
#include "crdt/types/registers/register_conflicts.h"

namespace atolldb::crdt::maps {

Status check_fields(const std::vector<BytesView>& names, RowTag tag) {
  return check_items(tag == RowTag::field ? "a field's name" : "a member", names);
}

bool is_shown(const Register& shown, const Live& l) {
  return shown.shows(l) || (!l.is_total() && shown.winner != nullptr && l.value == shown.winner->value &&
                            !l.is_copied_sum && !shown.winner->is_copied_sum);
}

JournalRecord field_record(RowTag tag, const Live& l, const std::vector<Live>& live, const Bytes& field) {
  JournalRecord out = record_of(l, live);
  out.row = tag;
  out.field = field;
  out.until_ms = std::min(l.until_ms, l.field_until_ms);
  return out;
}

JournalRecord field_record(RowTag tag, const Live& l, const Row& row) {
  return field_record(tag, as_journalled(l, baseline_of(row.baselines, l.dot.actor)), row.live, row.subject);
}

Part field_journal_part(const Dot& dot, RowTag tag, const Live& l, const Row& row) {
  Part part = journal_part(dot, field_record(tag, l, row));
  part.live.back().field_until_ms = l.field_until_ms;
  return part;
}

// Contexts do not apply to totals, so the part records each total as a baseline (rule 4).
Part remove_field(const KeyState& key, const RowName& name, const Row& row, bool map_shown, const Dot& dot,
                  std::vector<Part>& journal) {
  Part part = key.seen_item(name, row);
  part.baselines = row.baselines;
  const Register shown = register_of(row);
  for (const Live& l : row.live) {
    if (l.is_total()) join_baseline(part.baselines, l.dot.actor, {l.dot.counter, l.sum});
    if (!map_shown || !is_shown(shown, l)) journal.push_back(field_journal_part(dot, name.tag, l, row));
  }
  if (name.tag != RowTag::scored) return part;
  // A score can arrive before the increments that it includes, which must go with it.
  for (const Live& l : row.live)
    for (const auto& [increment, sum] : l.basis)
      if (!key.clock().contains(increment) &&
          part.baseline_of(increment.actor).value_or(Baseline{}).counter < increment.counter)
        join_baseline(part.baselines, increment.actor, {increment.counter, sum});
  return part;
}

// The version vector goes into `extra`, because a part's `context` would void the totals that it covers
// (rule 4).
Part remove_siblings(const KeyState& key, const RowName& name, const Row& row) {
  Part part = key.seen_item(name, row);
  part.context = Part::kNoContext;
  part.extra.join(key.clock());
  // Coalescing drops whatever a later part has seen. A sibling that shares the total's dot comes before it.
  for (const Live& l : row.live)
    if (l.is_total() && row.find(l.dot) == &l) part.extra.erase(l.dot);
  part.baselines = row.baselines;
  return part;
}

}  // namespace atolldb::crdt::maps
