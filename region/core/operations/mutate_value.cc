#include "region/core/operations/mutate_value.h"

#include <algorithm>
#include <utility>

#include "crdt/base/printable.h"
#include "crdt/replica/key_fencing.h"
#include "crdt/replica/key_state.h"
#include "crdt/rows/totals.h"
#include "crdt/types/sets/sets.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_conflicts.h"
#include "region/core/operations/mutate_expiry.h"
#include "region/core/operations/reads.h"
#include "region/core/replica/origin.h"
#include "region/core/replica/partition.h"
#include "region/request/arguments.h"
#include "region/request/dispatch.h"
#include "region/request/limit_errors.h"
#include "region/request/refusals.h"
#include "region/request/request_own_keys.h"
#include "region/request/request_resolve.h"

namespace atolldb::region {

namespace {
constexpr std::pair<Op, crdt::Type> kCountsOfTypes[] = {{Op::scard, crdt::Type::set},
                                                        {Op::hlen, crdt::Type::map},
                                                        {Op::zcard, crdt::Type::zset},
                                                        {Op::llen, crdt::Type::list}};
}  // namespace

Result<crdt::Mutation> delete_expired(crdt::Replica& data, KeyView key, crdt::Type type, const Dot& dot,
                                      crdt::Hlc stamp) {
  if (const crdt::ReadTime::Rewound any(data.read_time()); !data.dated() || data.type(key) != type)
    return crdt::Mutation{};
  return data.del(key, dot, stamp);
}

Result<crdt::Mutation> delete_key(crdt::Replica& data, const Request& request, const Dot& dot,
                                  crdt::Hlc stamp) {
  if (Status checked = crdt::check_key(request.key); !checked) return checked.error();
  if (arg::SparesExpired::of(request) && data.type(request.key) == crdt::Type::none) return crdt::Mutation{};
  for (const auto& [count, type] : kCountsOfTypes) {
    if (arg::OnlyTypeOf::of(request) != count || data.type(request.key) == type) continue;
    if (data.type(request.key) != crdt::Type::none) return crdt::wrong_type();
    return delete_expired(data, request.key, type, dot, stamp);
  }
  return data.del(request.key, dot, stamp);
}

namespace {
Result<crdt::Mutation> call_write_handler(crdt::Replica& data, const Request& request, const Dot& dot,
                                          crdt::Hlc stamp) {
  if (has_condition(request) && !has_trait(request.op, op_table::kTakesCondition))
    return takes_no_condition(request.op);
  if (!has_condition(request) && !has_right_arguments(request)) return wrong_arguments(request);
  const auto unknown = [&]() -> Result<crdt::Mutation> {
    return {cause::kUnknownOperation,
            "operation " + std::to_string(static_cast<int>(request.op)) + kUnknownOperation};
  };
  return call_handler<OpSite::value, OpEffect::write>(request.op, unknown, data, request, dot, stamp);
}

// Returns whether the write is a delete that has to win against concurrent writes (rule 107). A DEL of an
// absent key counts, because another region may be filling the key.
bool needs_fence(const crdt::Replica& data, const Request& request, crdt::Hlc stamp,
                 const crdt::Mutation& mutation) {
  if (((data.origin().fenced_databases >> request.key.database()) & 1) == 0 || is_own(request.key))
    return false;
  const bool deletes_collection = mutation.delta && data.origin().has_key_fences;
  if (request.op == Op::del) {
    if (arg::BeforeRewrite::of(request)) return false;
    const auto is_named = [&](const auto& one) { return arg::OnlyTypeOf::of(request) == one.first; };
    if (std::ranges::any_of(kCountsOfTypes, is_named)) return deletes_collection;
    return mutation.delta || !arg::SparesExpired::of(request);
  }
  if (has_trait(request.op, op_table::kRemovesIfEmpty)) return request.args.empty() && deletes_collection;
  if (request.op == Op::set)
    return mutation.delta && request.condition != Condition::absent && request.expiry.gives_deadline() &&
           expiry_time_of(request.expiry, stamp, data.lead()) <= stamp.wall_ms();
  const bool may_delete = request.op == Op::getdel || request.op == Op::getex || request.op == Op::expire;
  return may_delete && mutation.delta && mutation.delta->parts.front().name == crdt::header_row();
}

// A SET NX replaces nothing, so the rate limiters of two regions can both open the same window.
void fence_if_replaced(const crdt::Replica& data, const Request& request, crdt::Mutation& mutation) {
  if (!mutation.delta || !data.origin().fences_replacements(request.key) || is_own(request.key)) return;
  const bool replaces = request.op == Op::del ? arg::BeforeRewrite::of(request)
                                              : has_trait(request.op, op_table::kResetsTtl) &&
                                                    request.condition != Condition::absent;
  if (replaces && !is_spared_set(data, request.key)) crdt::fence_replacement(data, mutation.update());
}

// Makes the written numbers conflict even with equal concurrent numbers, which may stand for other
// increments.
void mark_items_as_sums(const crdt::Origin& origin, const Dot& dot, crdt::Mutation& write) {
  if (!write.delta || !origin.marks_item_sums) return;
  for (crdt::Part& part : write.update().parts) {
    if (part.name.tag != crdt::RowTag::field && part.name.tag != crdt::RowTag::scored) continue;
    for (crdt::Live& l : part.live)
      l.is_copied_sum |= l.dot == dot && !l.standing && !l.is_field_timer && Decimal::parse(l.value);
  }
}

}  // namespace

bool is_spared_set(const crdt::Replica& data, KeyView name) {
  if (((data.origin().volatile_databases >> name.database()) & 1) == 0) return false;
  const crdt::KeyState key(data, name, crdt::KeyState::to_describe);
  return (key.type() == crdt::Type::set || key.type() == crdt::Type::zset) && key.deadline() == crdt::kNever;
}

Result<crdt::Mutation> mutate_value(crdt::Replica& data, const Request& request, const Dot& dot,
                                    crdt::Hlc stamp) {
  Result<crdt::Mutation> mutation = call_write_handler(data, request, dot, stamp);
  if (arg::OfCopiedSum::of(request) && mutation) mark_items_as_sums(data.origin(), dot, *mutation);
  if (!mutation && mutation.error().code == Errc::too_large) {
    Error error = mutation.error();
    name_key_in(error.message, request.key.bytes());
    mutation = std::move(error);
  }
  if (mutation && needs_fence(data, request, stamp, *mutation) && !is_spared_set(data, request.key))
    crdt::ask_for_fence(data, request.key, dot, *mutation);
  else if (mutation)
    fence_if_replaced(data, request, *mutation);
  return mutation;
}

Result<crdt::Mutation> execute_write(const NodeState& node, Partition& partition, const Request& request,
                                     const Dot& dot, crdt::Hlc stamp) {
  if (partition.awaits_merge(request)) partition.finish_merge();
  partition.data().set_origin(origin_of(node));
  // Here the delta of a large set may omit parts to save memory. mutate_value() does not allow that, because
  // scripts and transactions use it too, and their KeyDraft needs all parts.
  if (request.op == Op::sreplace && !has_condition(request) && !request.args.empty()) {
    auto mutation =
        crdt::sets::replace(partition.data(), request.key, {request.args.begin(), request.args.end()}, dot,
                            stamp, node.clears.merged_at_once_max);
    if (mutation) fence_if_replaced(partition.data(), request, *mutation);
    return mutation;
  }
  const auto of_value = [&] { return mutate_value(partition.data(), request, dot, stamp); };
  if (request.op == Op::set_context &&
      (arg::JournalLaterValues::of(request) || arg::JournalWinner::of(request)) &&
      has_right_arguments(request) && !has_condition(request))
    return resolve_without_context(partition, request, dot, stamp);
  if (info_of(request.op).site != OpSite::partition) return of_value();
  if (has_condition(request)) return takes_no_condition(request.op);
  if (!has_right_arguments(request)) return wrong_arguments(request);
  return call_handler<OpSite::partition, OpEffect::write>(request.op, of_value, node, partition, request, dot,
                                                          stamp);
}

Result<Decimal> decimal_amount(const Request& request) {
  constexpr size_t kShown = 40;
  if (std::optional<Decimal> amount = Decimal::parse(request.value)) return std::move(*amount);
  return {Errc::invalid, "found the increment \"" + printable(BytesView(request.value).substr(0, kShown)) +
                             "\", expected a decimal number such as 0.1 or -2.5e3"};
}

// Removing items of a sorted set or list does not need the feature, because the key has such rows already.
bool needs_ordered_types(const crdt::Delta& delta) {
  return delta.any_part([](const crdt::Part& part) {
    if (part.name.tag >= crdt::RowTag::scored) return !part.live.empty();
    return std::ranges::any_of(part.live, [](const crdt::Live& l) { return crdt::is_decimal_sum(l.sum); });
  });
}

bool ends_watches(const Request& request, const crdt::Mutation& mutation) {
  const bool may_write_more = info_of(request.op).site != OpSite::value || request.expiry.gives_deadline();
  // An EXPIRE into the past may remove values that had expired already.
  const bool may_delete = request.op == Op::expire || request.op == Op::getex;
  return mutation.is_change && (!may_write_more || may_delete) ? *mutation.is_change
                                                               : mutation.delta.has_value();
}

Response response_of(const Request& request, crdt::Mutation& mutation) {
  Response response;
  response.number = mutation.count;
  response.value = std::move(mutation.value);
  response.found = takes_request_id(request.op) || mutation.found;
  response.values = std::move(mutation.values);
  return response;
}

}  // namespace atolldb::region
