// The handlers of strings and counters.

#include "crdt/deltas/extent_items.h"
#include "crdt/encoding/sizes.h"
#include "crdt/replica/extent_writer.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
#include "region/request/request_backup.h"
#include "region/request/value_condition.h"

namespace atolldb::region {

namespace {

using crdt::Mutation;

Error wrong_type() { return {Errc::wrong_type, kWrongType}; }

// What a string command finds: its value, or nothing. Errc::wrong_type: it is something else.
Result<std::optional<Bytes>> string_at(crdt::Replica& data, KeyView key) {
  auto shown = crdt::strings::read(data, key);
  if (!shown) return shown.error();
  if (shown->type == crdt::Type::none) return std::optional<Bytes>();
  if (shown->type != crdt::Type::string) return wrong_type();
  return std::optional<Bytes>(std::move(shown->value));
}

// Begins as Redis says it: programs look for these words.
Error too_long(uint64_t bytes_max) {
  return {Errc::too_large, "string exceeds maximum allowed size (" + std::to_string(bytes_max) + " bytes)"};
}

Result<Mutation> write_in_extents(const crdt::KeyState& key, BytesView bytes, std::optional<uint64_t> offset,
                                  const Dot& dot, crdt::Hlc stamp) {
  crdt::ExtentWriter string(key, dot, stamp);
  if (Status opened = crdt::strings::open_in_extents(key, string); !opened) return opened.error();
  if (bytes.empty()) return Mutation{.count = static_cast<int64_t>(string.length())};
  if (offset.value_or(string.length()) + bytes.size() > crdt::kStringBytesMax)
    return too_long(crdt::kStringBytesMax);
  if (Status fits = crdt::check_value(bytes); !fits) return fits.error();
  offset ? string.write(*offset, bytes) : string.append(bytes);
  return Mutation{string.finish(), static_cast<int64_t>(string.length())};
}

// Makes the written string conflict even with an equal concurrent string, which may stand for other
// additions.
void mark_as_sum(const crdt::Replica& data, const Dot& dot, Mutation& write) {
  if (!data.origin().marks_sums) return;
  for (crdt::Live& l : find_part(write.update(), crdt::string_row())->live) l.is_copied_sum |= l.dot == dot;
}

// Writes the request's value into the string at `offset`, or else appends the value. Counts the string's new
// length.
Result<Mutation> write_at(crdt::Replica& data, const Request& request, std::optional<uint64_t> offset,
                          const Dot& dot, crdt::Hlc stamp) {
  if (Status checked = crdt::check_key(request.key); !checked) return checked.error();
  crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  if (crdt::winning_head(key.string()) != nullptr)
    return write_in_extents(key, request.value, offset, dot, stamp);
  Result<Bytes> value = crdt::strings::take_value(key);
  if (!value) return value.error();
  if (request.value.empty() && (offset || key.has_value())) return Mutation{.count = std::ssize(*value)};
  const uint64_t first = offset.value_or(value->size()), end = first + request.value.size();
  if (data.origin().has_extents && crdt::strings::needs_extents(*value, end))
    return write_in_extents({data, request.key, crdt::KeyState::to_read}, request.value, offset, dot, stamp);
  if (end > crdt::kValueBytesMax) return too_long(crdt::kValueBytesMax);
  if (value->size() < first) value->resize(first);
  value->replace(first, request.value.size(), request.value);
  auto mutation = crdt::strings::set(data, request.key, *value, dot, stamp);
  if (!mutation) return mutation;
  mutation->count = std::ssize(*value);
  // Appended zeros only prepare a start value.
  if (!offset && request.value.find_first_not_of('\0') != Bytes::npos) mark_as_sum(data, dot, *mutation);
  return mutation;
}

Result<Mutation> set_if(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  std::optional<Bytes> old;
  if (request.want_old) {
    auto found = string_at(data, request.key);
    if (!found) return found.error();
    old = std::move(*found);
  }
  Mutation out;
  const bool present = old.has_value() || (!request.want_old && data.type(request.key) != crdt::Type::none);
  if (is_met(request.condition, present)) {
    auto mutation = crdt::strings::set(data, request.key, request.value, dot, stamp);
    if (!mutation) return mutation;
    out = std::move(*mutation);
  }
  out.found = old.has_value();
  if (old) out.value = std::move(*old);
  return out;
}

}  // namespace

Response get_string(crdt::Replica& data, const Request& request) {
  return read_string(data, request.key, nullptr);
}

Response read_string(crdt::Replica& data, KeyView key, Bytes* memory) {
  auto shown = crdt::strings::read(data, key, memory);
  if (!shown) return rejected(shown.error());
  if (shown->type != crdt::Type::none && shown->type != crdt::Type::string) return rejected(wrong_type());
  return {.found = shown->type == crdt::Type::string,
          .value = std::move(shown->value),
          .number = shown->until_ms == crdt::kNever ? 0 : data.ttl_ms(shown->until_ms),
          .hidden = shown->hidden};
}

Result<Mutation> set_string(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  if (has_condition(request)) return set_if(data, request, dot, stamp);
  Result<Mutation> out = crdt::strings::set(data, request.key, request.value, dot, stamp);
  if (out && arg::OfCopiedSum::of(request)) mark_as_sum(data, dot, *out);
  return out;
}

Result<Mutation> compare_and_set(crdt::Replica& data, const Request& request, const Dot& dot,
                                 crdt::Hlc stamp) {
  if (request.condition != Condition::none) return takes_no_condition(request.op);
  if (!has_right_arguments(request)) return wrong_arguments(request);
  const auto condition = ValueCondition::parse(request.args[0], request.args[1]);
  if (!condition) return {Errc::invalid, "found an unknown comparison, expected ifeq, ifne, ifdeq or ifdne"};
  if (!condition->has_valid_operand()) return {Errc::invalid, ValueCondition::kBadDigest};
  Response stored =
      request.want_old ? get_string(data, request) : read_value(data, condition->read_of(request.key));
  if (stored.outcome != Outcome::done) return error_with_cause(stored);
  std::optional<Bytes> old;
  if (stored.found) old = std::move(stored.value);
  Result<Mutation> out = Mutation{};
  if (condition->holds_for(old)) out = crdt::strings::set(data, request.key, request.value, dot, stamp);
  if (out && request.want_old && old) {
    out->found = true;
    out->value = std::move(*old);
  }
  return out;
}

Result<Mutation> add_decimal_to_counter(crdt::Replica& data, const Request& request, const Dot& dot,
                                        crdt::Hlc stamp) {
  Result<Decimal> amount = decimal_amount(request);
  if (!amount) return amount.error();
  return crdt::counters::add(data, request.key, std::move(*amount), dot, stamp);
}

Result<Mutation> add_to_counter(crdt::Replica& data, const Request& request, const Dot& dot,
                                crdt::Hlc stamp) {
  return crdt::counters::add(data, request.key, request.amount, dot, stamp);
}

Result<Mutation> append_to_string(crdt::Replica& data, const Request& request, const Dot& dot,
                                  crdt::Hlc stamp) {
  return write_at(data, request, std::nullopt, dot, stamp);
}

Result<Mutation> set_range(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  if (arg::Offset::of(request) < 0) return {Errc::invalid, "offset is out of range"};
  return write_at(data, request, static_cast<uint64_t>(arg::Offset::of(request)), dot, stamp);
}

Result<Mutation> store_string_in_extents(crdt::Replica& data, const Request& request, const Dot& dot,
                                         crdt::Hlc stamp) {
  if (request.args.empty()) return Mutation{};
  if (Status checked = crdt::check_key(request.key); !checked) return checked.error();
  const auto piece = decode_piece(request.args.front());
  if (!piece || piece->kind != crdt::Piece::Kind::extents)
    return {Errc::invalid, "found other bytes, expected a string in pieces"};
  const crdt::KeyState key(data, request.key, crdt::KeyState::to_read);
  return crdt::store_extents(key, piece->items, !arg::SparesExpired::of(request) || !key.expired(), dot,
                             stamp);
}

Result<Mutation> get_and_delete(crdt::Replica& data, const Request& request, const Dot& dot,
                                crdt::Hlc stamp) {
  auto found = string_at(data, request.key);
  if (!found) return found.error();
  if (!*found) return delete_expired(data, request.key, crdt::Type::string, dot, stamp);
  auto mutation = data.del(request.key, dot, stamp);
  if (!mutation) return mutation;
  mutation->found = true;
  mutation->value = std::move(**found);
  return mutation;
}

}  // namespace atolldb::region
