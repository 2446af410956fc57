#include "crdt/types/counters/counters.h"

#include "crdt/encoding/codec.h"
#include "crdt/replica/replica.h"
#include "crdt/types/registers/register.h"

namespace atolldb::crdt {

RowName total_row(const Actor& actor) { return {RowTag::total, padded_id(pack(actor))}; }

namespace counters {

// An increment needs no context. It carries the baseline that this replica holds of its total (rule 4).
Result<Mutation> add(Replica& replica, KeyView name, int64_t amount, const Dot& dot, Hlc) {
  if (Status checked = check_key(name); !checked) return checked.error();
  KeyState key(replica, name, KeyState::to_write);
  if (key.is_other_than(Type::string)) return wrong_type();
  const Register shown = register_of(key);
  if (!shown.number) return {Errc::invalid, "value is not an integer or out of range"};
  const Int128 sum = *shown.number + shown.sum + amount;
  if (!fits_64_bits(sum)) return overflow();

  Part part;
  part.name = total_row(dot.actor);
  const Live* previous = nullptr;
  for (const HeldRow& total : key.totals()) {
    if (total.name != part.name) continue;
    part.baseline = total.row.baseline;
    if (!total.row.live.empty()) previous = &total.row.live.front();
  }
  if (previous != nullptr) part.after_add = previous->dot.counter;
  part.live.push_back(next_total(previous, dot, amount));
  Delta delta = key.begin_delta(dot);
  delta.after_add = part.after_add;
  delta.parts.push_back(std::move(part));
  replica.remember(std::move(key));
  return Mutation{std::move(delta), 0, to_decimal(sum)};
}

}  // namespace counters

}  // namespace atolldb::crdt
