// /v1/kv: strings as raw bytes.

#include <array>
#include <nlohmann/json.hpp>

#include "crdt/base/base64.h"
#include "region/http/protocol/encoding.h"
#include "region/http/protocol/exchange.h"
#include "region/request/arguments.h"

namespace atolldb::http {
namespace {

using nlohmann::json;
using region::Condition;

constexpr const char* kBytes = "application/octet-stream";
constexpr size_t kContextBytesMax = 6000;  // Its base64 form must fit a header line of 8192 bytes.

void add_context(Answer& answer, BytesView context) {
  if (context.size() <= kContextBytesMax) answer.headers.emplace_back("Atoll-Context", base64(context));
}

// Answers {"values": [...], "added": ..., "behind": [...], "context": ...}. GET returns the first value.
Answer siblings_of(const Response& siblings) {
  json out{{"values", json::array()}, {"added", nullptr}, {"behind", json::array()}};
  for (const Bytes& one : siblings.values) {
    if (const auto value = region::after_letter(region::kSibling, one))
      out["values"].push_back(json_of(*value));
    if (const auto sum = region::after_letter(region::kAdded, one)) out["added"] = *sum;
    if (const auto type = region::after_letter(region::kTypeBehind, one)) out["behind"].push_back(*type);
  }
  out["context"] = base64(siblings.value);
  Answer answer = json_answer(out);
  add_context(answer, siblings.value);
  return answer;
}

// Adds to an error of type wrong_type what the key holds, and how to read that.
Answer failure_of_get(const Exchange& exchange, Response& refusal) {
  if (refusal.code != Errc::wrong_type) return failure(refusal);
  if (const Response type = exchange.ask(Op::type); !failed(type) && type.found && type.value != "string")
    refusal.message +=
        ": found a " + type.value + "; read it with " +
        (type.value == "stream" ? "XRANGE at POST /v1/redis" : "GET /v1/" + type.value + "/{key}");
  return failure(refusal);
}

Answer get(const Exchange& exchange) {
  const auto all = flag(exchange.target, "siblings"), with_context = flag(exchange.target, "context");
  if (!all || !with_context) return invalid(all ? with_context.error().message : all.error().message);
  Bytes context;
  Response value;
  if (*all || *with_context) {
    const Response siblings = exchange.ask(Op::siblings);
    if (failed(siblings)) return failure(siblings);
    if (!siblings.found) return marked(not_found("value"), siblings);
    if (*all) return marked(siblings_of(siblings), siblings);
    context = siblings.value;
  }
  // The value is read after its context. A write between the two reads is thus not in the context, and
  // survives the client's next write.
  value = exchange.ask(Op::get);
  if (failed(value)) return failure_of_get(exchange, value);
  if (value.found && value.hidden > 0 && context.empty()) {
    const Response siblings = exchange.ask(Op::siblings);
    if (failed(siblings)) return failure(siblings);
    context = siblings.value;
    value = exchange.ask(Op::get);
    if (failed(value)) return failure(value);
  }
  if (!value.found) return marked(not_found("value"), value);
  Answer out = content(kBytes, std::move(value.value));
  if (!context.empty()) add_context(out, context);
  if (value.number > 0) out.headers.emplace_back("Atoll-Expires-In", expires_in(value.number));
  if (value.hidden > 0) out.headers.emplace_back("Atoll-Siblings", std::to_string(value.hidden));
  return marked(std::move(out), value);
}

// With ?context_in=body, the body is {"value": ..., "context": "..."} instead of raw bytes. This allows a
// context that is too large for a header: the limit is that of a body, less the overhead of base64.
Status take_body(const Exchange& exchange, Request& request) {
  const auto where = exchange.target.query.find("context_in");
  if (where == exchange.target.query.end() || where->second == "header") {
    request.value = exchange.call.body;
    return ok();
  }
  if (where->second != "body")
    return {Errc::invalid, "found another value of context_in, expected header or body"};
  if (exchange.call.context)
    return {Errc::invalid, "found Atoll-Context and a context in the body, expected one of them"};
  constexpr const char* kExpected =
      "found another body, expected {\"value\": a string or {\"base64\": ...}, \"context\": what "
      "?siblings=true has returned}";
  const json body = parse_body(exchange.call.body);
  if (!body.is_object() || body.size() != 2 || !body.contains("value") || !body.contains("context") ||
      !body["context"].is_string())
    return {Errc::invalid, kExpected};
  auto value = bytes_of(body["value"]);
  auto context = base64_decoded(body["context"].get<std::string>());
  if (!value || !context) return {Errc::invalid, kExpected};
  request.op = Op::set_context;
  request.value = std::move(*value);
  request.args.push_back(std::move(*context));
  return ok();
}

Answer put(const Exchange& exchange) {
  const Call& call = exchange.call;
  const auto condition = condition_of(exchange);
  if (!condition) return invalid(condition.error().message);
  Request request = exchange.request(call.context ? Op::set_context : Op::set);
  if (const auto taken = take_body(exchange, request); !taken) return invalid(taken.error().message);
  const auto expiry = expiry_of(call);
  if (!expiry) return invalid(expiry.error().message);
  request.expiry = *expiry;
  if (request.op == Op::set_context && *condition != Condition::none)
    return invalid("found a context and a condition, expected one of them");
  if (call.context) {
    auto context = base64_decoded(*call.context);
    if (!context) return invalid("found an Atoll-Context that is not base64, expected what GET has returned");
    request.args.push_back(std::move(*context));
  }
  request.condition = *condition;
  const bool replaces_all = request.op == Op::set;
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  if (*condition != Condition::none && response.number == 0) return not_met(*condition, "key");
  return replaces_all ? stored(call.body) : no_content();
}

Answer append(const Exchange& exchange) {
  Request request = exchange.request(Op::append);
  request.value = exchange.call.body;
  const Response response = exchange.door.ask(std::move(request));
  if (failed(response)) return failure(response);
  return json_answer({{"length", response.number}});
}

Answer del(const Exchange& exchange) {
  const auto condition = condition_of(exchange);
  if (!condition) return invalid(condition.error().message);
  region::Request deletion = exchange.request(Op::del);
  region::arg::SparesExpired::set(deletion, *condition == Condition::present);
  const Response response = exchange.door.ask(std::move(deletion));
  if (failed(response)) return failure(response);
  if (response.number > 0) return no_content();
  return *condition == Condition::present ? not_met(*condition, "key") : not_found("key");
}

constexpr std::array<const char*, 2> kGetParameters{"siblings", "context"};
constexpr std::array<const char*, 2> kPutParameters{"context_in", "context"};
constexpr Path::Method kMethods[] = {{"GET", get, kGetParameters},
                                     {"PUT", put, kPutParameters, true, true},
                                     {"POST", append, {}},
                                     {"DELETE", del, {}, true}};
constexpr Path kValuePaths[] = {{"/v1/kv/{key}", kMethods, true}};

}  // namespace

std::span<const Path> value_paths() { return kValuePaths; }

}  // namespace atolldb::http
