#pragma once
// What the paths share: the call in hand with its target understood, the node's requests made of it, and
// answers made of the node's.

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
  region::Request common;  // r, w, local and deadline, and the key where the path has one

  Request request(Op op, std::vector<Bytes>&& args = {}) const;
  Response ask(Op op, std::vector<Bytes>&& args = {}) const { return door.ask(request(op, std::move(args))); }
};

inline bool failed(const region::Response& response) { return response.outcome != region::Outcome::done; }
// The answer to whatever was not done, and the one to a call that cannot be understood.
Answer failure(const region::Response& response);
Answer failure(int status, const char* code, const std::string& message);
Answer invalid(const std::string& message);
Answer not_found(const char* what);
// To a caller who may not do that: 401 where signing in may help, else 403.
Answer forbidden(const Door& door);
// 429, to a user who has reached a limit.
Answer limited(const std::string& message, Duration retry_after);
// 401 with the challenge upon which clients send their password.
Answer unauthorized(
    const char* message = "this node requires authentication: send a user name and a password");

Answer no_content();
Answer content(const char* type, Bytes body);
Answer json_answer(const nlohmann::json& value, int status = 200);
// Marks what was read below the topology's R.
Answer marked(Answer&& answer, const region::Response& response);

// Nothing: the text is something else than a whole number of 64 bits.
std::optional<int64_t> integer(BytesView text);
// A parameter that is true or false; left out: false.
Result<bool> flag(const Target& target, const char* name);
// A whole number of the query. Nothing there: `fallback`.
Result<int64_t> number(const Target& target, const char* name, int64_t least, int64_t most, int64_t fallback);

// If-None-Match: * and If-Match: * of RFC 9110, 13.1. A value has no other tag.
Result<region::Condition> condition_of(const Call& call);
// The answer to what was not done because of its condition.
Answer not_met(region::Condition condition, const char* what);

// Atoll-Expires-In: seconds, or `keep`. Without it a value never expires.
Result<region::Expiry> expiry_of(const Call& call);
// The value of Atoll-Expires-In in an answer, for a key that lives `ms` longer.
std::string expires_in(int64_t ms);

using Handler = Answer (*)(const Exchange&);

// One path and what it does for each method. A `{...}` matches any one part that is not empty; `{key}` goes
// into the requests.
struct Path {
  const char* pattern;
  struct Method {
    const char* name;
    Handler handler;
    std::span<const char* const> parameters;  // of the query, besides those that every key has
    bool conditional = false;                 // looks at condition_of() itself
    bool expires = false;                     // and at expiry_of()
    region::Need need = region::Need::user;   // before the requests are looked at, each by itself
  };
  std::span<const Method> methods;
};

// Handles GET /v1/hot, which is one of node_paths().
Answer hot_keys(const Exchange& exchange);

std::span<const Path> value_paths();
std::span<const Path> expiry_paths();
std::span<const Path> collection_paths();
std::span<const Path> sorted_set_paths();
std::span<const Path> list_paths();
std::span<const Path> conflict_paths();
std::span<const Path> node_paths();

}  // namespace atolldb::http
