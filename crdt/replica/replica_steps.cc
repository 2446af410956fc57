// The work that a replica does in bounded steps: merging a large update, sweeping cleared rows, and counting.
//
// When an update is merged in steps (docs/internals/data-model.md, Merges in steps), the first step adds its
// dot to the version vector, and merges all rows except the items. Later steps decode and merge the items.
//
// The result equals that of a single merge for two reasons. Nothing else changes the key meanwhile. And no
// row of the key retains a context, from which the update's dot would be trimmed before its items are merged.
#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

bool Replica::has_only_covered_rows(KeyView key) const {
  if (!scans_.empty() || pull_ || ahead_.any(clock_)) return false;
  const Bytes prefix = locate(key).prefix;
  const auto waiting = waiting_.rows().lower_bound(prefix);
  return waiting == waiting_.rows().end() || !waiting->first.starts_with(prefix);
}

void Replica::begin_steps(const Delta& delta, BytesView encoded, const Merged& merged) {
  ensure(may_merge_in_steps(delta.key), "an update is merged in steps only where that changes nothing");
  Delta first;
  first.key = delta.key;
  first.dots = delta.dots;
  first.after = delta.after;
  first.contexts = delta.contexts;
  Delta items = first;
  std::ranges::copy_if(delta.parts, std::back_inserter(first.parts),
                       [](const Part& part) { return !is_item(part.name.tag); });
  apply(first);
  merged(first);
  steps_ = std::make_unique<Steps>(Steps{std::move(items), EncodedItems(Bytes(encoded))});
}

void Replica::take_step(size_t rows_max, const Merged& merged) {
  // Clearing `steps_` during the step lets the merge and the callback read the half-merged key.
  std::unique_ptr<Steps> steps = std::move(steps_);
  Delta& delta = steps->delta;
  delta.parts = steps->rest.take(rows_max);
  in_step_ = true;
  merge_key(locate(delta.key), delta.contexts, delta.parts, &delta.dots);
  in_step_ = false;
  merged(delta);
  if (!steps->rest.empty()) steps_ = std::move(steps);
}

// Erases the cleared dots from up to `rows_max` rows of the first key that has a background clear.
void Replica::sweep(size_t rows_max) {
  if (sweeps_.empty()) return;
  remembered_.reset();
  const Bytes& prefix = sweeps_.all().begin()->first;
  const Sweep& sweep = sweeps_.all().begin()->second;
  At at{{}, prefix, 0};
  std::vector<HeldRow> cleared;
  size_t looked_at = 0;
  Bytes last;
  const auto visit = [&](BytesView key, BytesView bytes) {
    if (looked_at >= rows_max) return false;
    looked_at += held_weight(bytes);
    last = key;
    const std::optional<RowKeyParts> parts = parse_row_key(key);
    ensure(parts.has_value(), "the store holds row keys");
    at.leaf = placement_.leaf_of(parts->place.hash);
    HeldRow held = held_row(*parts, key, bytes, true);
    held.changed = sweep.strip(held.name, held.row);
    if (held.changed) cleared.push_back(std::move(held));
    return true;
  };
  for (const Collection& collection : kCollections) {
    const Bytes begin = tag_begin(prefix, collection.tag), end = tag_end(prefix, collection.tag);
    const Bytes from = sweep.cursor < begin ? begin : sweep.cursor + '\0';
    if (from < end && looked_at < rows_max) rows_.walk(from, end, std::cref(visit));
  }
  for (HeldRow& held : cleared) store(at, held);
  keep_name(at.prefix);
  sweeps_.advance(std::move(last));
  if (looked_at < rows_max || canary(Canary::sweep_ends_early)) {
    counts_.drop_uncleared(prefix);
    sweeps_.end_pass();
  }
}

size_t Replica::count_on(size_t rows_max, const std::function<bool()>& met_damage) {
  if (!counts_.has_work()) return named_.step(rows_, rows_max, met_damage);
  return counts_.step(*this, rows_max, met_damage);
}

}  // namespace atolldb::crdt
