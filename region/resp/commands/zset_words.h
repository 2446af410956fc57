#pragma once
// Scores, increments and ranges as Redis reads and writes them. Requests have their own, stricter text
// (region/request/request_zset.h).

#include <optional>
#include <string>
#include <vector>

#include "region/request/request_zset.h"
#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

inline constexpr const char* kNotAFloat = "ERR value is not a valid float";

// Accepts what strtod() accepts, except for leading blanks, NaN and numbers that are out of range.
std::optional<double> parse_score_word(BytesView word);
// Returns the increment of INCRBYFLOAT as a decimal number, or "inf" for an infinity of either sign.
std::optional<Bytes> parse_increment_word(BytesView word);

// Sends the request of ZADD or GEOADD, in portions if it is large. Without a request, it does nothing.
Task<> add_scores(Conversation& c, std::optional<Request> request);

// Appends the three arguments of a range. Returns the error for invalid bounds, or nullptr.
const char* add_range(region::Request& request, const char* kind, BytesView low, BytesView high);

// The words of ZRANGE and of its older forms, from the key on.
struct RangeQuery {
  region::Request request;  // of Op::zrange
  bool with_scores = false;
  bool is_short = false;           // One page certainly holds the reply.
  int64_t offset = 0, count = -1;  // These are the arguments of a LIMIT that has an effect.
};
struct RangeForm {
  const char* kind = nullptr;  // nullptr: BYSCORE and BYLEX choose it, and REV chooses the direction
  bool descending = false;
  bool takes_with_scores = true;
};
// Returns nothing after it has replied with an error. `words` begin with the key.
std::optional<RangeQuery> parse_range_query(const Words<Bytes>& words, RangeForm form, Writer& reply);

// Writes the text of a score as a double in version 3 of the protocol, and otherwise as a string.
void write_score(Writer& reply, BytesView score);
// `pairs` is member, score, member, score, ... In version 3 of the protocol, each member with its score is an
// array of its own.
void write_members(Writer& reply, std::vector<Bytes>&& pairs, bool with_scores);
// The digits that Redis writes for a score.
Bytes redis_score(BytesView score);

}  // namespace atolldb::resp
