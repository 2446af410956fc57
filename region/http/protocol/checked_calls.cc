#include "region/http/protocol/checked_calls.h"

#include <algorithm>
#include <utility>

#include "crdt/base/base64.h"
#include "region/request/arguments.h"
#include "region/request/refusals.h"
#include "region/request/request_codec.h"
#include "region/request/write_checks.h"

namespace atolldb::http {
namespace {

using region::CheckResult;

constexpr size_t kTaggedFieldAt = 3;  // This is the index of {field} in /v1/map/{key}/{field}.

// Returns an empty list if the header is missing or malformed.
std::vector<Bytes> entity_tags_in(const std::optional<std::string>& header) {
  if (!header) return {};
  if (*header == "*") return {"*"};
  const BytesView text = *header;
  std::vector<Bytes> tags;
  for (size_t at = text.find_first_not_of(", \t"); at != BytesView::npos;) {
    const size_t open = at + (text.substr(at).starts_with("W/") ? 2 : 0), close = text.find('"', open + 1);
    if (close == BytesView::npos || text[open] != '"') return {};
    tags.emplace_back(text.substr(at, close + 1 - at));
    at = text.find_first_not_of(", \t", close + 1);
  }
  return tags;
}

// A read can ignore a malformed If-None-Match, because a full response is always right.
Result<region::Preconditions> preconditions_of(const Call& call, bool reads) {
  region::Preconditions out{entity_tags_in(call.if_match), entity_tags_in(call.if_none_match)};
  if ((call.if_match && out.match.empty()) || (call.if_none_match && out.none_match.empty() && !reads))
    return {Errc::invalid,
            "found a malformed If-Match or If-None-Match, expected * or ETags with their quotes"};
  return out;
}

Answer precondition_failed() {
  return failure(
      412, "condition_failed",
      "the present value does not meet If-Match or If-None-Match; read the value and its ETag again");
}

Answer answer_tagged_read(const Path::Method& method, const Exchange& exchange) {
  const auto preconditions = preconditions_of(exchange.call, true);
  if (!preconditions) return invalid(preconditions.error().message);
  Answer out = method.handler(exchange);
  if (out.status != 200) return out;
  const std::string tag = out.type == "application/octet-stream" ? region::entity_tag_of(out.body) : "";
  if (!preconditions->passes_match(tag)) return precondition_failed();
  if (!tag.empty()) out.headers.emplace_back("ETag", tag);
  if (preconditions->passes_none_match(tag)) return out;
  return {.status = 304, .headers = std::move(out.headers)};
}

// These conditions are a part of ordinary writes, so they also work during an upgrade.
bool is_plain_condition(const Call& call, bool of_field) {
  if (call.if_match) return !call.if_none_match && *call.if_match == "*" && !of_field;
  return !call.if_none_match || (*call.if_none_match == "*" && call.method == "PUT");
}

// A retry may have other quorums, another timeout and another session token.
Bytes fingerprint_of_call(const Path::Method& method, const Exchange& exchange) {
  const Call& call = exchange.call;
  std::vector<BytesView> parts{call.method, call.body};
  for (const auto* header : {&call.context, &call.expires_in, &call.if_match, &call.if_none_match})
    parts.push_back(*header ? BytesView(**header) : BytesView("\n"));
  parts.insert(parts.end(), exchange.target.path.begin(), exchange.target.path.end());
  parts.emplace_back();  // No segment of a path is empty.
  for (const auto& [name, value] : exchange.target.query)
    if (std::find(method.parameters.begin(), method.parameters.end(), name) != method.parameters.end())
      parts.insert(parts.end(), {BytesView(name), BytesView(value)});
  return region::fingerprint_of_parts(parts);
}

Result<region::WriteChecks> checks_of(const Path& path, const Path::Method& method,
                                      const Exchange& exchange) {
  const Call& call = exchange.call;
  region::WriteChecks checks;
  const bool of_field = exchange.target.path.size() > kTaggedFieldAt;
  if (path.has_entity_tag && !is_plain_condition(call, of_field)) {
    auto preconditions = preconditions_of(call, false);
    if (!preconditions) return preconditions.error();
    checks.preconditions = std::move(*preconditions);
    if (of_field) checks.field = {exchange.target.path[kTaggedFieldAt]};
  }
  if (!call.idempotency_key) return checks;
  BytesView name = *call.idempotency_key;
  if (name.size() > 1 && name.starts_with('"') && name.ends_with('"')) name = name.substr(1, name.size() - 2);
  const region::User* user = exchange.door.user;
  // A node without users serves `default`, so that retries stay safe while users are being introduced.
  checks.record_id =
      region::record_id_of(exchange.door.placement().seed, user != nullptr ? user->name : "default", name);
  checks.fingerprint = fingerprint_of_call(method, exchange);
  return checks;
}

// Stands between a handler and the node for one call.
class CheckedCall {
 public:
  CheckedCall(const Exchange& exchange, region::WriteChecks&& checks, bool wants_context)
      : exchange_(exchange), checks_(std::move(checks)), wants_context_(wants_context) {}

  Answer run(Handler handler) {
    Door door = exchange_.door;
    door.ask = [this](Request&& request) { return ask(std::move(request)); };
    Answer out =
        handler({exchange_.call, exchange_.target, door, exchange_.common, checks_.preconditions.any()});
    if (result_ == CheckResult::reused)
      return failure(422, "idempotency_key_reused",
                     "found an Idempotency-Key that a different request on this key has used, expected a new "
                     "one; nothing was done");
    if (result_ == CheckResult::reply_not_kept)
      return failure(410, "reply_not_kept",
                     "an earlier request with this Idempotency-Key has taken effect, but its reply was too "
                     "large to be kept");
    if (has_failed_precondition_) out = precondition_failed();
    if (wants_context_ && out.status == 204) out.headers.emplace_back("Atoll-Context", base64(context_));
    if (is_ignored_ && result_ != CheckResult::replayed)
      out.headers.emplace_back("Atoll-Idempotency", "ignored");
    else if (!checks_.record_id.empty() && result_ != CheckResult::unchecked)
      out.headers.emplace_back("Atoll-Idempotency", result_ == CheckResult::ran ? "recorded" : "replayed");
    return out;
  }

 private:
  Response ask(Request&& request) {
    if (request.op == Op::command) return ask_command(std::move(request));
    if (region::is_read(request.op)) {
      Response read = exchange_.door.ask(std::move(request));
      if (failed(read)) failed_read_ = read;
      return read;
    }
    Request transaction = region::checked_write(exchange_.common, request, checks_);
    region::arg::WantsContext::set(transaction, wants_context_);
    Response response = exchange_.door.ask(std::move(transaction));
    // A full disk has no room for a record, but must still take the writes that free space.
    if (response.outcome == region::Outcome::rejected && response.code == Errc::full &&
        !checks_.record_id.empty() && region::removes(request)) {
      is_ignored_ = true;
      checks_.kept_ms = 0;
      response = exchange_.door.ask(region::checked_write(exchange_.common, request, checks_));
    }
    if (!failed(response)) return unwrap(std::move(response));
    if (response.outcome != region::Outcome::rejected || response.code != Errc::version) return response;
    // The cluster is being upgraded, or the write is weak. The clients of version 0.4 must keep working.
    if (!wants_context_ && !checks_.preconditions.any()) return ask_unchecked(std::move(request));
    response.code = Errc::unavailable;
    return response;
  }

  Response ask_command(Request&& command) {
    checks_.is_command = true;
    command.value = region::encode_checks(checks_);
    Response response = exchange_.door.ask(std::move(command));
    if (response.outcome != region::Outcome::unknown) result_ = static_cast<CheckResult>(response.number);
    return response;
  }

  Response ask_unchecked(Request&& write) {
    is_ignored_ = true;
    return failed_read_ ? *failed_read_ : exchange_.door.ask(std::move(write));
  }

  // If the write has no reply, run() replaces the handler's answer.
  Response unwrap(Response&& response) {
    result_ = region::check_result_of(response);
    if (result_ != CheckResult::unchecked) {
      const Bytes& reply = response.values[region::kCheckedReplyAt];
      has_failed_precondition_ = reply.empty();
      context_ = std::move(response.values[region::kCheckedContextAt]);
      if (auto replies = region::decode_responses(reply); replies && replies->size() == 1)
        return std::move(replies->front());
    }
    return region::uncertain(Errc::corrupt, "the reply of the key's coordinator cannot be read");
  }

  const Exchange& exchange_;
  region::WriteChecks checks_;
  const bool wants_context_;
  CheckResult result_ = CheckResult::unchecked;
  bool has_failed_precondition_ = false, is_ignored_ = false;
  std::optional<Response> failed_read_;  // Only a checked write may follow a read that has failed.
  Bytes context_;
};

Answer answer_write(const Path& path, const Path::Method& method, const Exchange& exchange) {
  auto checks = checks_of(path, method, exchange);
  const auto wants_context = flag(exchange.target, "context");
  if (!checks || !wants_context) return invalid((checks ? wants_context.error() : checks.error()).message);
  if (checks->record_id.empty() && !checks->preconditions.any() && !*wants_context)
    return method.handler(exchange);
  return CheckedCall(exchange, std::move(*checks), *wants_context).run(method.handler);
}

// The retry of a call on a conflict could not find its record, because only that conflict names the key.
bool is_idempotency_key_ignored(const Path& path, const Call& call) {
  const std::optional<std::string>& name = call.idempotency_key;
  return name && (name->empty() || *name == R"("")" || BytesView(path.pattern).starts_with("/v1/conflicts/"));
}

}  // namespace

Answer answer_checked(const Path& path, const Path::Method& method, const Exchange& exchange) {
  if (method.name == BytesView("GET"))
    return path.has_entity_tag ? answer_tagged_read(method, exchange) : method.handler(exchange);
  if (is_idempotency_key_ignored(path, exchange.call)) {
    Call call = exchange.call;
    call.idempotency_key.reset();
    Answer out = answer_write(path, method, {call, exchange.target, exchange.door, exchange.common});
    out.headers.emplace_back("Atoll-Idempotency", "ignored");
    return out;
  }
  return answer_write(path, method, exchange);
}

}  // namespace atolldb::http
