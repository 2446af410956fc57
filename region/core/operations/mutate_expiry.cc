#include "region/core/operations/mutate_expiry.h"

#include <algorithm>

#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/reads.h"
#include "region/request/arguments.h"
#include "region/request/request_zset.h"

namespace atolldb::region {

namespace {

uint64_t deadline_of(const Expiry& expiry, crdt::Hlc stamp) {
  const uint64_t until_ms = expiry.kind == Expiry::Kind::in ? stamp.wall_ms() + expiry.ms : expiry.ms;
  return std::min(until_ms, crdt::kDeadlineMax);
}

// Returns whether the conditions of EXPIRE (NX, XX, GT, LT) are met. No TTL counts as an infinite TTL.
bool holds(int64_t conditions, uint64_t before, uint64_t after) {
  if ((conditions & kIfNone) != 0 && before != crdt::kNever) return false;
  if ((conditions & kIfAny) != 0 && before == crdt::kNever) return false;
  if ((conditions & kIfLater) != 0 && (before == crdt::kNever || after <= before)) return false;
  return (conditions & kIfEarlier) == 0 || after < before;
}

bool replaces_all(const Request& request) {
  return has_trait(request.op, op_table::kResetsTtl) ||
         (request.op == Op::set_context && request.args.size() == 1);
}

// Rewrites an update that replaces a collection, so that it removes the unexpired items one by one. Clearing
// the collection would also remove the expired items, whose TTL another region may have extended. The update
// stays unchanged if the key has too many unexpired items.
void remove_only_unexpired(const crdt::Replica& data, crdt::Delta& delta) {
  const crdt::KeyState key(data, delta.key, crdt::KeyState::to_read);
  std::vector<std::pair<crdt::RowName, crdt::Row>> items;
  const auto collect = [&items](BytesView row_key, BytesView bytes) {
    const crdt::RowName name = crdt::name_in(row_key);
    if (crdt::holds_live(bytes)) items.emplace_back(name, crdt::decode_stored(name, bytes));
    return items.size() <= kElementsMax;
  };
  for (const crdt::Collection& collection : crdt::kCollections)
    if (key.holds(collection)) key.walk_items(collection.tag, {}, std::cref(collect));
  if (items.size() > kElementsMax || delta.omitted > 0) return;

  std::erase_if(delta.parts, [](const crdt::Part& part) {
    return part.name.tag == crdt::RowTag::header || (crdt::is_item(part.name.tag) && part.live.empty());
  });
  std::vector<crdt::Part> removals, journalled_already;
  for (const auto& [name, row] : items)
    if (!std::ranges::binary_search(delta.parts, name, {}, &crdt::Part::name))
      removals.push_back(
          crdt::data_type(name.tag).remove_row(key, name, row, delta.dot(), journalled_already));
  crdt::spare_expired(data, delta);
  std::ranges::move(removals, std::back_inserter(delta.parts));
  crdt::sort_parts(delta.parts);
}

}  // namespace

Result<crdt::Mutation> mutate_expiry(crdt::Replica& data, const Request& request, const Dot& dot,
                                     crdt::Hlc stamp) {
  std::optional<Bytes> value;
  if (request.op == Op::getex) {
    auto shown = crdt::strings::read(data, request.key);
    if (!shown) return shown.error();
    if (shown->type == crdt::Type::none) return crdt::Mutation{};
    if (shown->type != crdt::Type::string) return {Errc::wrong_type, kWrongType};
    value = std::move(shown->value);
  }
  const crdt::Life life = crdt::life_of(data, request.key);
  const bool persists = !request.expiry.gives_deadline();
  const uint64_t until_ms = persists ? crdt::kNever : deadline_of(request.expiry, stamp);
  Result<crdt::Mutation> out = crdt::Mutation{};
  if (life.present && holds(arg::TtlConditions::of(request), life.until_ms, until_ms))
    out = until_ms > stamp.wall_ms() ? crdt::set_deadline(data, request.key, until_ms, dot, stamp)
                                     : data.del(request.key, dot, stamp);
  if (!out || !value) return out;
  out->found = true;
  out->value = std::move(*value);
  return out;
}

bool stores_beside_expired(const crdt::Replica& data, const Request& request) {
  if (!arg::OntoSource::of(request) || !data.dated()) return false;
  const crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  const auto has_passed = [&key](const crdt::Timer& timer) { return !key.lifetimes().is_in_force(timer); };
  return key.expired() || (key.type() == crdt::Type::none && key.has_item_rows()) ||
         std::ranges::any_of(key.lifetimes().timers(), has_passed);
}

void give_deadline(crdt::Replica& data, const Request& request, crdt::Hlc stamp, crdt::Mutation& mutation) {
  if (has_trait(request.op, op_table::kChangesTtl)) return;
  std::optional<uint64_t> until_ms = mutation.until_ms;
  if (request.expiry.gives_deadline())
    until_ms = deadline_of(request.expiry, stamp);
  else if (replaces_all(request) && request.expiry.kind == Expiry::Kind::none)
    until_ms = crdt::kNever;
  const bool reads_first =
      has_trait(request.op, op_table::kReadsFirst) && !crdt::only_removes(*mutation.delta);
  if (reads_first || request.condition == Condition::absent) crdt::spare_expired(data, *mutation.delta);
  if (stores_beside_expired(data, request)) remove_only_unexpired(data, *mutation.delta);
  crdt::date(data, *mutation.delta, until_ms, request.op == Op::set_context && request.args.size() == 1);
}

}  // namespace atolldb::region
