// Merging a large update in steps (docs/internals/data-model.md, Merges in steps). The clock takes the update
// at once, together with all rows but the items. The items follow from the encoded update, a bounded number
// in each step.
//
// The result equals that of one merge, because nothing else changes the key meanwhile, and because no row of
// the key keeps a context that could name the update: the clock would strip that name too early.
#include <algorithm>

#include "crdt/replica/replica_impl.h"

namespace atolldb::crdt {

bool Replica::has_only_covered_rows(KeyView key) const {
  if (!scans_.empty() || pull_ || any_ahead()) return false;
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
  std::unique_ptr<Steps> steps = std::move(steps_);  // The key may be read during the step.
  Delta& delta = steps->delta;
  delta.parts = steps->rest.take(rows_max);
  in_step_ = true;
  merge_key(delta.key, delta.contexts, delta.parts, &delta.dots);
  in_step_ = false;
  merged(delta);
  if (!steps->rest.empty()) steps_ = std::move(steps);
}

}  // namespace atolldb::crdt
