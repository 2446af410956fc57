#include "region/core/operations/mutate_seen.h"

#include "crdt/encoding/sizes.h"
#include "region/core/operations/reads.h"

namespace atolldb::region {

namespace {

using crdt::Mutation;

Error wrong_type() { return {Errc::wrong_type, kWrongType}; }

Error cannot(const Request& request) {
  return {Errc::invalid, "operation " + std::to_string(static_cast<int>(request.op)) + " takes no condition"};
}

bool holds(Condition condition, bool present) {
  return condition == Condition::none || (condition == Condition::present) == present;
}

// What a string command finds: its value, or nothing. Errc::wrong_type: it is something else.
Result<std::optional<Bytes>> string_at(crdt::Replica& data, KeyView key) {
  auto shown = data.read(key);
  if (!shown) return shown.error();
  if (shown->type == crdt::Type::none) return std::optional<Bytes>();
  if (shown->type != crdt::Type::string) return wrong_type();
  return std::optional<Bytes>(std::move(shown->value));
}

Result<Mutation> set(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  std::optional<Bytes> old;
  if (request.want_old) {
    auto found = string_at(data, request.key);
    if (!found) return found.error();
    old = std::move(*found);
  }
  Mutation out;
  const bool present = old.has_value() || (!request.want_old && data.type(request.key) != crdt::Type::none);
  if (holds(request.condition, present)) {
    auto mutation = data.set(request.key, request.value, dot, stamp);
    if (!mutation) return mutation;
    out = std::move(*mutation);
  }
  out.found = old.has_value();
  if (old) out.value = std::move(*old);
  return out;
}

Result<Mutation> set_field(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  if (request.args.size() != 2)
    return {Errc::invalid, "a condition speaks of one field and its value; found " +
                               std::to_string(request.args.size()) + " arguments"};
  auto found = data.field(request.key, request.args[0]);
  if (!found) return found.error();
  if (!holds(request.condition, found->has_value())) return Mutation{};
  return data.hset(request.key, {{request.args[0], request.args[1]}}, dot, stamp);
}

// The length that the value will have, and the value.
Result<Mutation> set_value(crdt::Replica& data, const Request& request, Bytes&& value, const Dot& dot,
                           crdt::Hlc stamp) {
  auto mutation = data.set(request.key, value, dot, stamp);
  if (mutation) mutation->count = static_cast<int64_t>(value.size());
  return mutation;
}

// Begins as Redis says it: programs look for these words.
Error too_long() {
  return {Errc::too_large,
          "string exceeds maximum allowed size (" + std::to_string(crdt::kValueBytesMax) + " bytes)"};
}

Result<Mutation> append(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  auto found = string_at(data, request.key);
  if (!found) return found.error();
  Bytes value = found->value_or(Bytes());
  if (request.value.empty() && *found) {  // nothing to do
    Mutation out;
    out.count = static_cast<int64_t>(value.size());
    return out;
  }
  value += request.value;
  if (value.size() > crdt::kValueBytesMax) return too_long();
  return set_value(data, request, std::move(value), dot, stamp);
}

Result<Mutation> set_range(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  if (request.amount < 0) return {Errc::invalid, "offset is out of range"};
  const auto offset = static_cast<uint64_t>(request.amount);
  auto found = string_at(data, request.key);
  if (!found) return found.error();
  Bytes value = found->value_or(Bytes());
  if (request.value.empty()) {
    Mutation out;
    out.count = static_cast<int64_t>(value.size());
    return out;
  }
  if (offset > crdt::kValueBytesMax || offset + request.value.size() > crdt::kValueBytesMax)
    return too_long();
  if (value.size() < offset + request.value.size()) value.resize(offset + request.value.size());
  value.replace(offset, request.value.size(), request.value);
  return set_value(data, request, std::move(value), dot, stamp);
}

Result<Mutation> get_and_delete(crdt::Replica& data, const Request& request, const Dot& dot,
                                crdt::Hlc stamp) {
  auto found = string_at(data, request.key);
  if (!found) return found.error();
  if (!*found) return Mutation{};
  auto mutation = data.del(request.key, dot, stamp);
  if (!mutation) return mutation;
  mutation->found = true;
  mutation->value = std::move(**found);
  return mutation;
}

Result<Mutation> pop(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  auto members = members_at_random(data, request);
  if (!members) return members.error();
  if (members->empty()) return Mutation{};
  if (members->size() > kElementsMax)
    return {Errc::too_large, "at most " + std::to_string(kElementsMax) + " members are taken at once"};
  auto mutation = data.srem(request.key, {members->begin(), members->end()}, dot, stamp);
  if (mutation) mutation->values = std::move(*members);
  return mutation;
}

}  // namespace

Result<Mutation> mutate_seen(crdt::Replica& data, const Request& request, const Dot& dot, crdt::Hlc stamp) {
  switch (request.op) {
    case Op::set:
      return set(data, request, dot, stamp);
    case Op::hset:
      return request.want_old ? cannot(request) : set_field(data, request, dot, stamp);
    case Op::append:
      return append(data, request, dot, stamp);
    case Op::setrange:
      return set_range(data, request, dot, stamp);
    case Op::getdel:
      return get_and_delete(data, request, dot, stamp);
    case Op::spop:
      return pop(data, request, dot, stamp);
    default:
      return cannot(request);
  }
}

}  // namespace atolldb::region
