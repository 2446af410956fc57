#include "region/http/paths/items.h"

#include <algorithm>
#include <iterator>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "crdt/base/errc_name.h"
#include "crdt/base/score.h"
#include "region/http/protocol/encoding.h"
#include "region/request/arguments.h"

namespace atolldb::http {

using nlohmann::json;

Answer wrong_body(const Call& call, const std::string& expected) {
  if (!has_too_many_items(call.body)) return invalid(expected);
  return failure(413, name_of(Errc::too_large),
                 "found more than " + std::to_string(region::kElementsMax) +
                     " members or fields, expected at most " + std::to_string(region::kElementsMax) +
                     " in one request: send them in several");
}

Result<std::vector<Bytes>> members_of(const Call& call, const char* what) {
  const Error wrong{Errc::invalid, std::string("found another body, expected a JSON array of at least one ") +
                                       what + R"(, each a string or {"base64": ...})"};
  const json body = parse_body(call.body);
  if (!body.is_array() || body.empty()) return wrong;
  std::vector<Bytes> out;
  for (const json& item : body) {
    auto member = bytes_of(item);
    if (!member) return wrong;
    out.push_back(std::move(*member));
  }
  return out;
}

Answer change(const Exchange& exchange, Op op, const char* count, std::vector<Bytes>&& members) {
  const Response response = exchange.ask(op, std::move(members));
  if (failed(response)) return failure(response);
  return json_answer({{count, response.number}});
}

Answer add_pairs(const Exchange& exchange, Op op, std::optional<Bytes> (*read)(const json&),
                 const char* expected) {
  const json body = parse_body(exchange.call.body);
  if (!body.is_object() || body.empty()) return wrong_body(exchange.call, expected);
  std::vector<Bytes> args;
  for (const auto& [name, item] : body.items()) {
    auto value = read(item);
    if (!value) return invalid(expected);
    args.push_back(name);
    args.push_back(std::move(*value));
  }
  return change(exchange, op, "added", std::move(args));
}

Answer change_existing(const Exchange& exchange, Request&& write, const char* what) {
  const Response response = exchange.door.ask(std::move(write));
  if (failed(response)) return failure(response);
  return response.number > 0 ? no_content() : not_found(what);
}

Answer remove_some(const Exchange& exchange, Op remove, Op count, const char* parameter, const char* type) {
  std::vector<Bytes> named;
  const auto [begin, end] = exchange.target.query.equal_range(parameter);
  std::transform(begin, end, std::back_inserter(named), [](const auto& one) { return one.second; });
  if (!exchange.call.body.empty()) {
    if (!named.empty())
      return invalid(std::string("found ") + parameter + " in the query and a body, expected one of them");
    auto names = members_of(exchange.call);
    if (!names) return wrong_body(exchange.call, names.error().message);
    named = std::move(*names);
  }
  if (!named.empty()) return change(exchange, remove, "removed", std::move(named));
  return remove_all(exchange, count, type);
}

Answer remove_all(const Exchange& exchange, Op count, const char* type) {
  // A user with rules on commands needs only DEL. Such users exist only where the coordinator checks the
  // type.
  if (const region::User* user = exchange.door.user; user == nullptr || user->commands.empty()) {
    const Response size = exchange.ask(count);
    // A retry must reach its reply record, even if the key has another type by now.
    if (failed(size) && !(exchange.call.idempotency_key && size.code == Errc::wrong_type))
      return failure(size);
  }
  // The key may get another type meanwhile. Only a coordinator of version 0.4 or older does not check again.
  Request deletion = exchange.request(Op::del);
  region::arg::OnlyTypeOf::set(deletion, count);
  return change_existing(exchange, std::move(deletion), type);
}

Answer remove_one(const Exchange& exchange, Op op, const char* what) {
  return change_existing(exchange, exchange.request(op, {exchange.target.path[kMemberAt]}), what);
}

Result<Bytes> cursor_of(const Target& target) {
  const auto cursor = target.query.find("cursor");
  if (cursor == target.query.end()) return Bytes();
  if (auto place = base64_decoded(cursor->second)) return std::move(*place);
  return {Errc::invalid, "found a cursor that is not base64, expected the cursor of the previous page"};
}

Result<std::vector<Bytes>> indexes_of(const Target& target) {
  const auto start = number(target, "start", INT64_MIN, INT64_MAX, 0);
  const auto stop = number(target, "stop", INT64_MIN, INT64_MAX, -1);
  if (!start || !stop) return start ? stop.error() : start.error();
  return std::vector{std::to_string(*start), std::to_string(*stop)};
}

Result<bool> is_at_end(const Target& target, const char* end, const char* other) {
  const auto given = target.query.find("end");
  if (given != target.query.end() && (given->second == end || given->second == other))
    return given->second == end;
  return {Errc::invalid,
          std::string(given == target.query.end() ? "found no end" : "found another value of end") +
              ", expected ?end=" + end + " or ?end=" + other};
}

Result<int64_t> pop_count_of(const Exchange& exchange) {
  if (!exchange.call.body.empty())
    return {Errc::invalid, "found a body, expected end and count in the query"};
  return number(exchange.target, "count", 1, kPageItemsMax, 1);
}

std::optional<Bytes> number_text(const json& value) {
  if (value.is_number_float()) return score_text(value.get<double>());
  if (value.is_number()) return value.dump();
  return value.is_string() ? std::optional(value.get<std::string>()) : std::nullopt;
}

Result<Bytes> number_text(const Exchange& exchange, const std::string& name) {
  const auto named = exchange.target.query.find(name);
  if (named != exchange.target.query.end()) {
    if (exchange.call.body.empty()) return named->second;
    return {Errc::invalid, "found " + name + " in the query and a body, expected one of them"};
  }
  const json body = parse_body(exchange.call.body);
  if (body.is_object() && body.size() == 1 && body.contains(name))
    if (auto text = number_text(body[name])) return std::move(*text);
  return {Errc::invalid,
          "found no " + name + ", expected ?" + name + "=1.5 or the body {\"" + name + "\": 1.5}"};
}

}  // namespace atolldb::http
