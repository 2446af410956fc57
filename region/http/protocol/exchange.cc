#include "region/http/protocol/exchange.h"

#include <charconv>
#include <nlohmann/json.hpp>

#include "region/http/protocol/names.h"
#include "region/request/write_checks.h"

namespace atolldb::http {

using nlohmann::json;
using region::Condition;
using region::Outcome;

namespace {

constexpr const char* kJson = "application/json";
constexpr const char* kRetrySeconds = "1";

int status_of(const Response& response) {
  if (response.outcome == Outcome::unknown && response.code != Errc::unreplicated) return 504;
  switch (response.code) {
    case Errc::invalid:
    case Errc::corrupt:
    case Errc::version:
      return 400;
    case Errc::wrong_type:
    case Errc::overflow:
      return 409;
    case Errc::too_large:
      return 413;
    case Errc::not_found:
      return 404;
    case Errc::forbidden:
      return 403;
    case Errc::refused:
      return 421;
    case Errc::unreplicated:  // Proxies and libraries would repeat the write after a status from 500 on.
      return 424;
    case Errc::io:
      return 500;
    case Errc::full:
    case Errc::busy:
    case Errc::unavailable:
    case Errc::behind:
    case Errc::timeout:
      return 503;
  }
  return 500;
}

}  // namespace

Request Exchange::request(Op op, std::vector<Bytes>&& args) const {
  Request out = common;
  out.op = op;
  out.args = std::move(args);
  out.needs_quorum = common.needs_quorum && region::is_read(op);  // The call writes what it reads.
  return out;
}

Answer failure(int status, const char* code, const std::string& message) {
  Answer out = json_answer({{"error", message}, {"code", code}}, status);
  if (status == 503) out.headers.emplace_back("Retry-After", kRetrySeconds);
  return out;
}

Answer failure(const Response& response) {
  return failure(status_of(response), name_of(response.code),
                 response.outcome == Outcome::unknown && response.code != Errc::unreplicated
                     ? response.message + " (it may have happened, or may yet)"
                     : response.message);
}

Answer invalid(const std::string& message) { return failure(400, name_of(Errc::invalid), message); }

Answer not_found(const char* what) {
  return failure(404, name_of(Errc::not_found), std::string("there is no such ") + what);
}

Answer forbidden(const Door& door) {
  if (door.may(region::Need::user, {}))
    return failure(403, name_of(Errc::forbidden),
                   "this user has no permission for this request; `atoll access` sets the permissions");
  return unauthorized();
}

Answer limited(const std::string& message, Duration retry_after) {
  Answer out = failure(429, "limited", message);
  out.headers.emplace_back("Retry-After", std::to_string(retry_after.as_millis() / 1000 + 1));
  return out;
}

Answer unauthorized(const char* message) {
  Answer out = failure(401, "unauthorized", message);
  out.headers.emplace_back("WWW-Authenticate", "Basic realm=\"atoll\", charset=\"UTF-8\"");
  return out;
}

Answer no_content() {
  Answer out;
  out.status = 204;
  return out;
}

Answer stored(BytesView value) {
  Answer out = no_content();
  out.headers.emplace_back("ETag", region::entity_tag_of(value));
  return out;
}

Answer content(const char* type, Bytes body) { return {.type = type, .body = std::move(body)}; }

Answer json_answer(const json& value, int status) {
  Answer out = content(kJson, value.dump(-1, ' ', false, json::error_handler_t::replace));
  out.status = status;
  return out;
}

Answer marked(Answer&& answer, const Response& response) {
  if (response.stale) answer.headers.emplace_back("Atoll-Stale", "true");
  return std::move(answer);
}

Result<Condition> condition_of(const Exchange& exchange) {
  if (exchange.has_checked_conditions) return Condition::none;
  const Call& call = exchange.call;
  if (call.if_match && call.if_none_match)
    return {Errc::invalid, "found If-Match and If-None-Match, expected one of them"};
  const auto& tag = call.if_match ? call.if_match : call.if_none_match;
  if (!tag) return Condition::none;
  if (*tag != "*")
    return {Errc::invalid,
            "found a condition with a tag, expected *: only strings and hash fields have ETags"};
  return call.if_match ? Condition::present : Condition::absent;
}

Answer not_met(Condition condition, const char* what) {
  return failure(412, "condition_failed",
                 std::string(condition == Condition::absent ? "there is such a " : "there is no such ") +
                     what + (condition == Condition::absent ? " already" : ""));
}

std::optional<int64_t> integer(BytesView text) {
  int64_t out = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return out;
}

Result<bool> flag(const Target& target, const char* name) {
  const auto at = target.query.find(name);
  if (at == target.query.end() || at->second == "false") return false;
  if (at->second == "true") return true;
  return {Errc::invalid, std::string("found another value of ") + name + ", expected true or false"};
}

Result<int64_t> number(const Target& target, const char* name, int64_t least, int64_t most,
                       int64_t fallback) {
  const auto at = target.query.find(name);
  if (at == target.query.end()) return fallback;
  const auto value = integer(at->second);
  if (!value || *value < least || *value > most)
    return {Errc::invalid, std::string("found another value of ") + name + ", expected a whole number from " +
                               std::to_string(least) + " to " + std::to_string(most)};
  return *value;
}

}  // namespace atolldb::http
