#pragma once
// Helpers shared by all HTTP handlers. They hold the current call with its parsed target, build node requests
// from the call, and turn the node's responses into HTTP answers.

#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>

#include "crdt/base/result.h"
#include "region/http/protocol/call.h"
#include "region/http/protocol/target.h"

namespace atolldb::http {

using region::Op;
using region::Request;
using region::Response;

struct Exchange {
  const Call& call;
  const Target& target;
  const Door& door;
  region::Request common;               // r, w, local and the timeout, and the key if the path has one
  bool has_checked_conditions = false;  // answer_checked() takes care of If-Match and If-None-Match.

  Request request(Op op, std::vector<Bytes>&& args = {}) const;
  Response ask(Op op, std::vector<Bytes>&& args = {}) const { return door.ask(request(op, std::move(args))); }
};

inline bool failed(const region::Response& response) { return response.outcome != region::Outcome::done; }
// These build the error answers for failed requests and for malformed calls.
Answer failure(const region::Response& response);
Answer failure(int status, const char* code, const std::string& message);
Answer invalid(const std::string& message);
Answer not_found(const char* what);
// Denies access with 401 if authenticating may help, and otherwise with 403.
Answer forbidden(const Door& door);
// Answers 429 to a user who has reached a limit.
Answer limited(const std::string& message, Duration retry_after);
// Answers 401, with the challenge that makes clients send their password.
Answer unauthorized(
    const char* message = "this node requires authentication: send a user name and a password");

Answer no_content();
// Answers a PUT after which a read returns exactly `value`.
Answer stored(BytesView value);
Answer content(const char* type, Bytes body);
Answer json_answer(const nlohmann::json& value, int status = 200);
// Adds the Atoll-Stale header if the response is stale, as after a read below the topology's R.
Answer marked(Answer&& answer, const region::Response& response);

// Returns nothing unless the text is a 64-bit integer.
std::optional<int64_t> integer(BytesView text);
// Reads a boolean query parameter, which defaults to false.
Result<bool> flag(const Target& target, const char* name);
// Reads an integer query parameter, which defaults to `fallback`.
Result<int64_t> number(const Target& target, const char* name, int64_t least, int64_t most, int64_t fallback);

// Reads If-None-Match: * and If-Match: * (RFC 9110, 13.1). Other conditions are errors, unless they are
// checked elsewhere.
Result<region::Condition> condition_of(const Exchange& exchange);
// Builds the answer to a write whose precondition failed.
Answer not_met(region::Condition condition, const char* what);

// Reads Atoll-Expires-In, which is a number of seconds or `keep`. Without the header, a value never expires.
Result<region::Expiry> expiry_of(const Call& call);
// Formats a remaining TTL of `ms` milliseconds for the Atoll-Expires-In response header.
std::string expires_in(int64_t ms);

using Handler = Answer (*)(const Exchange&);

// One path and its handler for each method. In the pattern, `{...}` matches any non-empty path segment, and
// `{key}` becomes the key of the requests.
struct Path {
  const char* pattern;
  struct Method {
    const char* name;
    Handler handler;
    std::span<const char* const> parameters;  // query parameters besides those that all key paths take
    bool conditional = false;                 // The handler calls condition_of().
    bool expires = false;                     // The handler calls expiry_of().
    region::Need need = region::Need::user;   // This right is checked before the rights for each request.
  };
  std::span<const Method> methods;
  bool has_entity_tag = false;  // The path names one value, and GET, PUT and DELETE take all preconditions.
};

// Handles GET /v1/hot, which is one of node_paths().
Answer hot_keys(const Exchange& exchange);

std::span<const Path> value_paths();
std::span<const Path> expiry_paths();
std::span<const Path> collection_paths();
std::span<const Path> sorted_set_paths();
std::span<const Path> list_paths();
std::span<const Path> redis_paths();
std::span<const Path> conflict_paths();
std::span<const Path> feed_paths();
std::span<const Path> node_paths();

}  // namespace atolldb::http
