// The handlers of strings and counters.

#include "crdt/encoding/sizes.h"
#include "crdt/types/counters/counters.h"
#include "crdt/types/strings/strings.h"
#include "region/core/operations/conditions.h"
#include "region/core/operations/handlers.h"
#include "region/core/operations/mutate_value.h"
#include "region/core/operations/reads.h"
#include "region/core/operations/replies.h"
#include "region/request/arguments.h"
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
Error too_long() {
  return {Errc::too_large,
          "string exceeds maximum allowed size (" + std::to_string(crdt::kValueBytesMax) + " bytes)"};
}

// Writes the request's value into the string at `offset`, and counts the string's new length.
Result<Mutation> write_at(crdt::Replica& data, const Request& request, Bytes&& value, uint64_t offset,
                          const Dot& dot, crdt::Hlc stamp) {
  if (offset + request.value.size() > crdt::kValueBytesMax) return too_long();
  if (value.size() < offset) value.resize(offset);
  value.replace(offset, request.value.size(), request.value);
  auto mutation = crdt::strings::set(data, request.key, value, dot, stamp);
  if (mutation) mutation->count = std::ssize(value);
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
          .number = shown->until_ms == crdt::kNever ? 0 : static_cast<int64_t>(shown->until_ms - data.time()),
          .hidden = shown->hidden};
}

Result<Mutation> set_string(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  if (has_condition(request)) return set_if(data, request, dot, stamp);
  return crdt::strings::set(data, request.key, request.value, dot, stamp);
}

Result<Mutation> compare_and_set(crdt::Replica& data, const Request& request, const Dot& dot,
                                 crdt::Hlc stamp) {
  if (request.condition != Condition::none) return takes_no_condition(request.op);
  if (!has_right_arguments(request)) return wrong_arguments(request);
  const auto condition = ValueCondition::parse(request.args[0], request.args[1]);
  if (!condition) return {Errc::invalid, "found an unknown comparison, expected ifeq, ifne, ifdeq or ifdne"};
  if (!condition->has_valid_operand()) return {Errc::invalid, ValueCondition::kBadDigest};
  auto found = string_at(data, request.key);
  if (!found) return found.error();
  std::optional<Bytes>& old = *found;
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
  auto found = string_at(data, request.key);
  if (!found) return found.error();
  Bytes value = found->value_or(Bytes());
  if (request.value.empty() && *found) return Mutation{.count = std::ssize(value)};
  const size_t end = value.size();
  return write_at(data, request, std::move(value), end, dot, stamp);
}

Result<Mutation> set_range(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  if (arg::Offset::of(request) < 0) return {Errc::invalid, "offset is out of range"};
  const auto offset = static_cast<uint64_t>(arg::Offset::of(request));
  auto found = string_at(data, request.key);
  if (!found) return found.error();
  Bytes value = found->value_or(Bytes());
  if (request.value.empty()) return Mutation{.count = std::ssize(value)};
  return write_at(data, request, std::move(value), offset, dot, stamp);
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
