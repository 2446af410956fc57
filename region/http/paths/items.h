#pragma once
// Helpers shared by the HTTP paths of sets, hashes, sorted sets and lists.

#include <optional>
#include <string>
#include <vector>

#include "region/http/protocol/exchange.h"

namespace atolldb::http {

// The position of the member, field or list index in a path such as /v1/set/{key}/{member}.
inline constexpr size_t kMemberAt = 3;
inline constexpr int64_t kPageItemsMax = 1000;

// The answer to a body that was not accepted; `expected` describes the body that the call needs.
Answer wrong_body(const Call& call, const std::string& expected);
// Reads the body of a call that names several members or items, which is a JSON array.
Result<std::vector<Bytes>> members_of(const Call& call, const char* what = "member");

// Sends the members, and answers with the response's number under the name `count`.
Answer change(const Exchange& exchange, region::Op op, const char* count, std::vector<Bytes>&& members);
// Adds the names and values of the body, which is a JSON object. `read` converts each value.
Answer add_pairs(const Exchange& exchange, Op op, std::optional<Bytes> (*read)(const nlohmann::json&),
                 const char* expected);
// Sends a write, and answers 404 if the write has found nothing to change.
Answer change_existing(const Exchange& exchange, Request&& write, const char* what);
// Removes the members or fields that the query or the body names, or the whole key if neither names any.
// Proxies may drop the body of a DELETE, and never the query.
Answer remove_some(const Exchange& exchange, region::Op remove, region::Op count, const char* parameter,
                   const char* type);
// Deletes the key. `count` is a read that fails if the key holds another type.
Answer remove_all(const Exchange& exchange, region::Op count, const char* type);
// Removes the member or field that the path names.
Answer remove_one(const Exchange& exchange, region::Op op, const char* what);

// Returns the bytes of ?cursor, which are empty for the first page.
Result<Bytes> cursor_of(const Target& target);
// Returns ?start and ?stop as arguments. Without them, the range is everything.
Result<std::vector<Bytes>> indexes_of(const Target& target);
// Returns whether ?end is `end` and not `other`. The parameter must be one of the two.
Result<bool> is_at_end(const Target& target, const char* end, const char* other);
// Returns ?count of a pop.
Result<int64_t> pop_count_of(const Exchange& exchange);

// Returns the text of a JSON number, or a JSON string as it is. The node judges the text.
std::optional<Bytes> number_text(const nlohmann::json& value);
// Returns the text of the number that ?name=1.5 or the body {"name": 1.5} gives.
Result<Bytes> number_text(const Exchange& exchange, const std::string& name);

}  // namespace atolldb::http
