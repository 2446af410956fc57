#include "crdt/types/counters/counters.h"

#include "crdt/encoding/codec.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/folded_totals.h"

namespace atolldb::crdt {

RowName total_row(const Actor& actor) { return {RowTag::total, padded_id(pack(actor))}; }

namespace counters {

namespace {

bool has_totals_to_fold(const KeyState& key, const DotSet& stable_floors) {
  FoldableTotals foldable(stable_floors);
  for (const HeldRow& total : key.totals())
    for (const Live& l : total.row.live)
      if (foldable.add(l.dot)) return !key.altered();
  return false;
}

void add_folded_totals(const KeyState& key, const DotSet& stable_floors, Delta& delta) {
  for (const auto& [actor, baseline] : fold_totals(totals_of(key), stable_floors))
    delta.parts.push_back({.name = total_row(actor), .baseline = baseline});
  sort_parts(delta.parts);
}

}  // namespace

// An increment needs no context. It carries the baseline that this replica holds of its total (rule 4).
Result<Mutation> add(Replica& replica, KeyView name, const Amount& amount, const Dot& dot, Hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(Type::string)) return wrong_type();
  Part part;
  part.name = total_row(dot.actor);
  const Live* previous = nullptr;
  for (const HeldRow& total : key.totals()) {
    if (total.name != part.name) continue;
    part.baseline = total.row.baseline;
    if (!total.row.live.empty()) previous = &total.row.live.front();
  }
  if (previous != nullptr) part.after_add = previous->dot.counter;
  Result<Incremented> next = increment(register_of(key), previous, dot, amount, false);
  if (!next) return next.error();
  part.live.push_back(std::move(next->total));
  Delta delta = key.begin_delta(dot);
  delta.parts.push_back(std::move(part));
  if (const DotSet& stable = replica.stable_floors(); !stable.empty() && has_totals_to_fold(key, stable))
    add_folded_totals(key, stable, delta);
  replica.remember(std::move(key));
  return Mutation{std::move(delta), 0, std::move(next->value)};
}

}  // namespace counters

}  // namespace atolldb::crdt
