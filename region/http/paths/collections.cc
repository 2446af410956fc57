// /v1/set, /v1/counter, /v1/map and /v1/decimal.

#include <array>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "region/http/paths/items.h"
#include "region/http/protocol/encoding.h"
#include "region/http/protocol/exchange.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::Condition;

constexpr int64_t kMost = INT64_MAX;

// -- sets

// Answers with a page of set members or hash fields, and the next cursor. `add` appends the items as JSON.
template <typename Add>
Answer page(const Exchange& exchange, Op op, const char* items, const char* type, Add&& add) {
  Request request = exchange.request(op);
  const auto cursor = cursor_of(exchange.target);
  if (!cursor) return invalid(cursor.error().message);
  const bool first = !exchange.target.query.contains("cursor");
  if (!first) request.args.push_back(*cursor);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  if (response.values.empty() && first) return marked(not_found(type), response);
  json out{{items, json::array()}, {"cursor", nullptr}};
  add(response.values, out[items]);
  if (!response.value.empty()) out["cursor"] = base64(response.value);
  return marked(json_answer(out), response);
}

Answer members(const Exchange& exchange) {
  return page(exchange, Op::smembers, "members", "set", [](const std::vector<Bytes>& values, json& items) {
    for (const Bytes& member : values) items.push_back(json_of(member));
  });
}

Answer add_members(const Exchange& exchange) {
  auto members = members_of(exchange.call);
  if (!members) return wrong_body(exchange.call, members.error().message);
  return change(exchange, Op::sadd, "added", std::move(*members));
}

Answer remove_members(const Exchange& exchange) {
  return remove_some(exchange, Op::srem, Op::scard, "member", "set");
}

Answer is_member(const Exchange& exchange) {
  const Response response = exchange.ask(Op::sismember, {exchange.target.path[kMemberAt]});
  if (failed(response)) return failure(response);
  return marked(response.found ? no_content() : not_found("member"), response);
}

Answer add_member(const Exchange& exchange) {
  if (!exchange.call.body.empty())
    return invalid("found a body, expected the member in the path and nothing else");
  return change(exchange, Op::sadd, "added", {exchange.target.path[kMemberAt]});
}

Answer remove_member(const Exchange& exchange) { return remove_one(exchange, Op::srem, "member"); }

// -- counters

Answer counter_answer(const Response& response) {
  const auto value = integer(response.value);
  if (!value) return failure(409, "wrong_type", "the key holds a string that is not a 64-bit integer");
  return marked(json_answer({{"value", *value}}), response);
}

Answer value_of(const Exchange& exchange) {
  const Response response = exchange.ask(Op::get);
  if (failed(response)) return failure(response);
  return response.found ? counter_answer(response) : marked(not_found("counter"), response);
}

// Reads the amount from the body {"amount": 5} or from ?amount=5. The default is 1.
Result<int64_t> amount_of(const Exchange& exchange) {
  const bool named = exchange.target.query.contains("amount");
  if (exchange.call.body.empty() || named) {
    if (named && !exchange.call.body.empty())
      return {Errc::invalid, "found an amount in the query and a body, expected one of them"};
    return number(exchange.target, "amount", INT64_MIN, kMost, 1);
  }
  const json body = parse_body(exchange.call.body);
  const auto amount = body.is_object() && body.size() == 1 ? body.find("amount") : body.end();
  const bool whole = amount != body.end() && amount->is_number_integer();
  if (!whole || (amount->is_number_unsigned() && amount->get<uint64_t>() > static_cast<uint64_t>(kMost)))
    return {Errc::invalid, "found another body, expected {\"amount\": n} with a 64-bit integer"};
  return amount->get<int64_t>();
}

Answer add_to(const Exchange& exchange, Op op, std::vector<Bytes>&& args) {
  const auto amount = amount_of(exchange);
  if (!amount) return invalid(amount.error().message);
  Request request = exchange.request(op);
  request.amount = *amount;
  request.args = std::move(args);
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  // A retry was recognized by its request id. The increment counted once, but its result was not stored.
  if (response.value.empty()) return json_answer({{"value", nullptr}});
  return counter_answer(response);
}

Answer add(const Exchange& exchange) { return add_to(exchange, Op::add, {}); }

// -- maps

Answer fields(const Exchange& exchange) {
  return page(exchange, Op::hgetall, "fields", "map", [](const std::vector<Bytes>& values, json& items) {
    for (size_t i = 0; i + 1 < values.size(); i += 2)
      items.push_back({{"field", json_of(values[i])}, {"value", json_of(values[i + 1])}});
  });
}

// The body is a JSON object that maps field names to their new values.
Answer set_fields(const Exchange& exchange) {
  const char* const wrong =
      "found another body, expected a JSON object of fields and values, each a string or {\"base64\": ...}";
  return add_pairs(exchange, Op::hset, bytes_of, wrong);
}

Answer remove_fields(const Exchange& exchange) {
  return remove_some(exchange, Op::hdel, Op::hlen, "field", "map");
}

Answer field(const Exchange& exchange) {
  Response response = exchange.ask(Op::hget, {exchange.target.path[kMemberAt]});
  if (failed(response)) return failure(response);
  if (!response.found) return marked(not_found("field"), response);
  return marked(content("application/octet-stream", std::move(response.value)), response);
}

Answer set_field(const Exchange& exchange) {
  const auto condition = condition_of(exchange);
  if (!condition) return invalid(condition.error().message);
  Request request = exchange.request(Op::hset);
  request.args = {exchange.target.path[kMemberAt], exchange.call.body};
  request.condition = *condition;
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  return *condition != Condition::none && response.number == 0 ? not_met(*condition, "field")
                                                               : stored(exchange.call.body);
}

Answer add_to_field(const Exchange& exchange) {
  return add_to(exchange, Op::hadd, {exchange.target.path[kMemberAt]});
}

Answer remove_field(const Exchange& exchange) { return remove_one(exchange, Op::hdel, "field"); }

// -- decimal increments

// The sum is a string, because parsers of JSON round long numbers.
Answer add_decimal(const Exchange& exchange) {
  auto amount = number_text(exchange, "amount");
  if (!amount) return invalid(amount.error().message);
  const bool of_field = exchange.target.path.size() > kMemberAt;
  Request request = exchange.request(of_field ? Op::hadd_decimal : Op::add_decimal);
  request.value = std::move(*amount);
  if (of_field) request.args = {exchange.target.path[kMemberAt]};
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  return json_answer({{"value", response.value.empty() ? json() : json(response.value)}});
}

constexpr std::array<const char*, 1> kCursor{"cursor"}, kAmount{"amount"}, kMemberName{"member"},
    kFieldName{"field"};
constexpr Path::Method kSet[] = {
    {"GET", members, kCursor}, {"POST", add_members, {}}, {"DELETE", remove_members, kMemberName}};
constexpr Path::Method kMember[] = {
    {"GET", is_member, {}}, {"PUT", add_member, {}}, {"POST", add_member, {}}, {"DELETE", remove_member, {}}};
constexpr Path::Method kCounter[] = {{"GET", value_of, {}}, {"POST", add, kAmount}};
constexpr Path::Method kMap[] = {
    {"GET", fields, kCursor}, {"POST", set_fields, {}}, {"DELETE", remove_fields, kFieldName}};
constexpr Path::Method kField[] = {{"GET", field, {}},
                                   {"PUT", set_field, {}, true},
                                   {"POST", add_to_field, kAmount},
                                   {"DELETE", remove_field, {}}};
constexpr Path::Method kDecimal[] = {{"POST", add_decimal, kAmount}};
constexpr Path kCollectionPaths[] = {{"/v1/set/{key}", kSet},
                                     {"/v1/set/{key}/{member}", kMember},
                                     {"/v1/counter/{key}", kCounter},
                                     {"/v1/map/{key}", kMap},
                                     {"/v1/map/{key}/{field}", kField, true},
                                     {"/v1/decimal/{key}", kDecimal},
                                     {"/v1/decimal/{key}/{field}", kDecimal}};

}  // namespace

std::span<const Path> collection_paths() { return kCollectionPaths; }

}  // namespace atolldb::http
