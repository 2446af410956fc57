#include "region/core/operations/mutate_expiry.h"

#include <algorithm>
#include <map>

#include "crdt/replica/data_type.h"
#include "crdt/replica/expiry.h"
#include "crdt/rows/field_index.h"
#include "crdt/types/maps/maps.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
#include "region/request/request_settlement.h"
#include "region/request/request_zset.h"

namespace atolldb::region {

namespace {

// Returns whether the conditions of EXPIRE (NX, XX, GT, LT) are met. No TTL counts as an infinite TTL.
bool holds(int64_t conditions, uint64_t before, uint64_t after) {
  if ((conditions & kIfNone) != 0 && before != crdt::kNever) return false;
  if ((conditions & kIfAny) != 0 && before == crdt::kNever) return false;
  if ((conditions & kIfLater) != 0 && (before == crdt::kNever || after <= before)) return false;
  return (conditions & kIfEarlier) == 0 || after < before;
}

// Returns whether an EXPIRE into the past deletes a value whatever TTL another region has given that value.
bool holds_for_any_ttl(int64_t conditions) { return (conditions & (kIfNone | kIfAny | kIfLater)) == 0; }

bool replaces_all(const Request& request) {
  return has_trait(request.op, op_table::kResetsTtl) ||
         (request.op == Op::set_context && request.args.size() == 1);
}

// Returns whether the update sets a string, and leaves the key's increments and collections in place.
bool sets_only_siblings(const Request& request, crdt::Delta& delta) {
  if (!is_settlement(request)) return request.op == Op::set_context && request.args.size() == 1;
  const crdt::Part* string = crdt::find_part(delta, crdt::string_row());
  return string != nullptr && std::ranges::any_of(string->live, &crdt::Live::is_added) &&
         crdt::find_part(delta, crdt::header_row()) == nullptr &&
         std::ranges::any_of(delta.parts,
                             [](const auto& part) { return part.name.tag == crdt::RowTag::total; });
}

// Whether the write must prepare for a concurrent EXPIRE, even if its partition has no TTL yet.
bool needs_ttl_basis(const crdt::Replica& data, const Request& request, crdt::Mutation& mutation) {
  if (!data.origin().records_basis || mutation.until_ms || has_trait(request.op, op_table::kChangesTtl))
    return false;
  if (replaces_all(request) && request.expiry.kind == Expiry::Kind::none) return false;
  const crdt::Part* string = crdt::find_part(mutation.update(), crdt::string_row());
  return string != nullptr && !string->live.empty();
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
  // Unlike walk_items(), this walk includes the hidden versions of a list, which the update has journalled.
  crdt::RowId last;
  last.fill('\xff');
  for (const crdt::Collection& collection : crdt::kCollections)
    if (key.holds(collection)) key.walk_items_between(collection.tag, {}, last, false, std::cref(collect));
  if (items.size() > kElementsMax || delta.omitted > 0) return;

  std::erase_if(delta.parts, [](const crdt::Part& part) {
    return part.name.tag == crdt::RowTag::header || crdt::is_delete_mark(part) ||
           (crdt::is_item(part.name.tag) && part.live.empty());
  });
  std::vector<crdt::Part> removals, journalled_already;
  for (const auto& [name, row] : items)
    if (!std::ranges::binary_search(delta.parts, name, {}, &crdt::Part::name))
      removals.push_back(
          crdt::data_type(name.tag).remove_row(key, name, row, delta.dot(), journalled_already));
  std::ranges::move(removals, std::back_inserter(delta.parts));
  crdt::sort_parts(delta.parts);
  crdt::spare_expired(data, delta);
}

constexpr BytesView kNoSuchField = "-2", kFieldHasNoTtl = "-1";

// Changes `life` as HEXPIRE or HPERSIST does, and returns the command's reply for the field.
BytesView change_life(crdt::maps::FieldLife& life, int64_t conditions, uint64_t until_ms, uint64_t now_ms) {
  if (!life.present) return kNoSuchField;
  if (until_ms == crdt::kNever && !life.has_ttl) return kFieldHasNoTtl;
  if (!holds(conditions, life.until_ms, until_ms)) return "0";
  life = {until_ms > now_ms, until_ms != crdt::kNever, until_ms};
  return life.present ? "1" : "2";
}

}  // namespace

Result<crdt::Mutation> mutate_expiry(crdt::Replica& data, const Request& request, const Dot& dot,
                                     crdt::Hlc stamp) {
  const bool persists = !request.expiry.gives_deadline();
  const uint64_t until_ms = persists ? crdt::kNever : expiry_time_of(request.expiry, stamp, data.lead());
  const bool deletes = until_ms <= stamp.wall_ms();
  std::optional<Bytes> value;
  if (request.op == Op::getex) {
    auto shown = crdt::strings::read(data, request.key);
    if (!shown) return shown.error();
    if (shown->type == crdt::Type::none)
      return deletes ? delete_expired(data, request.key, crdt::Type::string, dot, stamp) : crdt::Mutation{};
    if (shown->type != crdt::Type::string) return {Errc::wrong_type, kWrongType};
    value = std::move(shown->value);
  }
  Result<crdt::Mutation> out = crdt::Mutation{};
  const int64_t conditions = arg::TtlConditions::of(request);
  const auto is_allowed = [&] {
    const crdt::Life life = crdt::life_of(data, request.key);
    return life.present ? holds(conditions, life.until_ms, until_ms) : holds_for_any_ttl(conditions);
  };
  if (crdt::check_key(request.key) && (conditions == 0 || is_allowed()))
    out = deletes ? data.del(request.key, dot, stamp)
                  : crdt::set_deadline(data, request.key, until_ms, dot, stamp);
  if (!out || !value) return out;
  out->found = true;
  out->value = std::move(*value);
  return out;
}

Response get_field_ttls(crdt::Replica& data, const Request& request) {
  const auto lives = crdt::maps::lives(data, request.key, {request.args.begin(), request.args.end()});
  if (!lives) return rejected(lives.error());
  Response response;
  response.number = static_cast<int64_t>(data.real_time());
  for (const crdt::maps::FieldLife& life : *lives)
    response.values.push_back(life.until_ms != crdt::kNever
                                  ? std::to_string(data.lead().to_real(life.until_ms))
                                  : Bytes(life.present ? kFieldHasNoTtl : kNoSuchField));
  return response;
}

// If a field is named twice, the second mention finds what the first has done.
Result<crdt::Mutation> expire_fields(crdt::Replica& data, const Request& request, const Dot& dot,
                                     crdt::Hlc stamp) {
  const auto lives = crdt::maps::lives(data, request.key, {request.args.begin(), request.args.end()});
  if (!lives) return lives.error();
  uint64_t until_ms =
      request.expiry.gives_deadline() ? expiry_time_of(request.expiry, stamp, data.lead()) : crdt::kNever;
  if (removes(request)) until_ms = 0;
  const bool deletes_expired =
      until_ms <= stamp.wall_ms() && holds_for_any_ttl(arg::TtlConditions::of(request));
  std::map<BytesView, crdt::maps::FieldLife> current;
  std::vector<BytesView> changed;
  std::vector<Bytes> replies;
  for (size_t i = 0; i < lives->size(); ++i) {
    const auto [field, is_first] = current.try_emplace(request.args[i], (*lives)[i]);
    const Bytes& reply = replies.emplace_back(
        change_life(field->second, arg::TtlConditions::of(request), until_ms, stamp.wall_ms()));
    if (is_first && (reply == "1" || reply == "2" || deletes_expired)) changed.push_back(field->first);
  }
  Result<crdt::Mutation> out = crdt::maps::expire(data, request.key, changed, until_ms, dot, stamp);
  if (out) out->values = std::move(replies);
  return out;
}

Result<crdt::Mutation> get_and_expire_fields(crdt::Replica& data, const Request& request, const Dot& dot,
                                             crdt::Hlc stamp) {
  Response read = get_fields(data, request);
  if (read.outcome != Outcome::done) return {read.code, std::move(read.message)};
  Result<crdt::Mutation> out = expire_fields(data, request, dot, stamp);
  for (size_t i = 0; out && i < read.values.size(); ++i)
    out->values[i] = out->values[i] == kNoSuchField ? Bytes() : std::move(read.values[i]);
  return out;
}

Result<crdt::Mutation> set_expiring_fields(crdt::Replica& data, const Request& request, const Dot& dot,
                                           crdt::Hlc stamp) {
  std::vector<BytesView> names;
  std::vector<crdt::maps::FieldValue> fields;
  for (size_t i = 0; i < request.args.size(); i += 2)
    fields.emplace_back(names.emplace_back(request.args[i]), request.args[i + 1]);
  if (const bool must_exist = arg::IfAllFields::of(request); must_exist || arg::IfNoField::of(request)) {
    const auto lives = crdt::maps::lives(data, request.key, names);
    if (!lives) return lives.error();
    if (std::ranges::count(*lives, !must_exist, &crdt::maps::FieldLife::present) > 0) return crdt::Mutation{};
  }
  const uint64_t until_ms =
      request.expiry.gives_deadline() ? expiry_time_of(request.expiry, stamp, data.lead()) : crdt::kNever;
  const auto given = request.expiry.kind == Expiry::Kind::keep ? std::nullopt : std::optional(until_ms);
  Result<crdt::Mutation> out =
      until_ms > stamp.wall_ms()
          ? crdt::maps::set(data, request.key, fields, dot, stamp, crdt::RowTag::field, given)
          : crdt::maps::remove(data, request.key, names, dot, stamp);
  if (out) out->count = 1;
  return out;
}

uint64_t expiry_time_of(const Expiry& expiry, crdt::Hlc stamp, crdt::Lead lead) {
  if (expiry.kind == Expiry::Kind::stored) lead = {};
  const uint64_t until_ms =
      expiry.kind == Expiry::Kind::in ? lead.after(stamp.wall_ms(), expiry.ms) : lead.to_data(expiry.ms);
  return std::min(until_ms, crdt::kDeadlineMax);
}

bool may_change_ttl(const Request& request, uint64_t before, uint64_t after) {
  return holds(arg::TtlConditions::of(request), before, after);
}

bool stores_beside_expired(const crdt::Replica& data, const Request& request) {
  const bool has_read_key =
      request.op == Op::del ? arg::SparesExpired::of(request) : arg::OntoSource::of(request);
  if (!has_read_key || !data.dated()) return false;
  const crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  const auto has_passed = [&key](const crdt::Timer& timer) { return !key.lifetimes().is_in_force(timer); };
  if (key.type() == crdt::Type::map &&
      crdt::FieldIndex(data.rows(), key.prefix()).next_after(0).value_or(0) <= data.time())
    return true;
  return key.expired() || (key.type() == crdt::Type::none && key.has_item_rows()) ||
         std::ranges::any_of(key.lifetimes().timers(), has_passed);
}

bool may_spare_expired(const crdt::Replica& data, const Request& request) {
  const bool has_read = has_trait(request.op, op_table::kReadsFirst) && !removes(request) &&
                        !has_trait(request.op, op_table::kChangesTtl);
  return data.dated() &&
         (has_read || request.condition == Condition::absent ||
          (arg::SparesExpired::of(request) && request.op != Op::del) || stores_beside_expired(data, request));
}

void give_deadline(crdt::Replica& data, const Request& request, crdt::Hlc stamp, crdt::Mutation& mutation) {
  crdt::mark_if_emptied(data, mutation.update());
  if (!data.dated() && !request.expiry.gives_deadline()) {
    if (needs_ttl_basis(data, request, mutation)) crdt::mark_kept_ttl(data, mutation.update());
    return;
  }
  if (has_trait(request.op, op_table::kChangesTtl)) {
    // An expiry time in the past deletes the key. Like DEL, it must keep the TTLs of values in flight.
    if (request.expiry.gives_deadline() && crdt::only_removes(mutation.update()))
      crdt::date(data, mutation.update(), crdt::kNever, false);
    return;
  }
  std::optional<uint64_t> until_ms = mutation.until_ms;
  if (request.expiry.gives_deadline() && !has_trait(request.op, op_table::kExpiresFields))
    until_ms = expiry_time_of(request.expiry, stamp, data.lead());
  else if (replaces_all(request) && request.expiry.kind == Expiry::Kind::none)
    until_ms = crdt::kNever;
  const bool with_context = sets_only_siblings(request, *mutation.delta);
  const bool reads_first = has_trait(request.op, op_table::kReadsFirst) &&
                           !crdt::only_removes(*mutation.delta) &&
                           (request.op != Op::hsetex || arg::IfNoField::of(request));
  if (reads_first || request.condition == Condition::absent ||
      (arg::SparesExpired::of(request) && request.op != Op::del && request.op != Op::store_extents))
    crdt::spare_expired(data, *mutation.delta);
  if (stores_beside_expired(data, request)) remove_only_unexpired(data, *mutation.delta);
  crdt::date(data, *mutation.delta, until_ms, with_context);
  // A batch of bit operations has an expiry time if an EXPIRE was among them.
  if (!until_ms || request.op == Op::bitfield) crdt::mark_kept_ttl(data, *mutation.delta);
}

}  // namespace atolldb::region
