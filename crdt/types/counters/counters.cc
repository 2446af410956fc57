#include "crdt/types/counters/counters.h"

#include "crdt/encoding/codec.h"
#include "crdt/replica/replica.h"

namespace atolldb::crdt {

RowName total_row(const Actor& actor) { return {RowTag::total, padded_id(pack(actor))}; }

namespace counters {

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
  delta.after_add = part.after_add;
  delta.parts.push_back(std::move(part));
  replica.remember(std::move(key));
  return Mutation{std::move(delta), 0, std::move(next->value)};
}

}  // namespace counters

}  // namespace atolldb::crdt
