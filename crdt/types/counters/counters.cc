#include "crdt/types/counters/counters.h"

#include "crdt/encoding/codec.h"
#include "crdt/replica/extent_losses.h"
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

// Increments count only on top of a whole value, so the update writes the number of a string in extents
// again.
Result<Mutation> add_to_extents(const KeyState& key, const ExtentString& string, const Amount& amount,
                                const Dot& dot, Hlc hlc) {
  if (Status arrived = check_appends_arrived(key); !arrived) return arrived.error();
  Live value = sibling(
      dot, hlc, string.length() <= 2 * kWholeStringBytesMax ? string.bytes(0, string.length()) : Bytes());
  Register shown;
  shown.count(value, std::nullopt);
  Result<Incremented> next = increment(shown, nullptr, dot, amount, false);
  if (!next) return next.error();
  Delta delta = key.remove_value(dot);
  insert_sorted(find_part(delta, string_row())->live, std::move(value));
  if (find_part(delta, total_row(dot.actor)) == nullptr)
    delta.parts.push_back({.name = total_row(dot.actor)});
  find_part(delta, total_row(dot.actor))->live.push_back(std::move(next->total));
  retire_layers(key, key.string(), delta);
  return Mutation{std::move(delta), 0, std::move(next->value)};
}

void add_folded_totals(const KeyState& key, const DotSet& stable_floors, Delta& delta) {
  for (const auto& [actor, baseline] : fold_totals(totals_of(key), stable_floors))
    delta.parts.push_back({.name = total_row(actor), .baseline = baseline});
  sort_parts(delta.parts);
}

}  // namespace

// An increment needs no context. It carries the baseline that this replica holds of its total (rule 4).
Result<Mutation> add(Replica& replica, KeyView name, const Amount& amount, const Dot& dot, Hlc hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(Type::string)) return wrong_type();
  if (const auto string = ExtentString::shown_by(key)) return add_to_extents(key, *string, amount, dot, hlc);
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
