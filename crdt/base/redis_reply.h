#pragma once
// Converts a node's reply in RESP3 to a RedisValue or to JSON. A part that is malformed or nested too deeply
// becomes an error value, and ends the conversion.

#include <string>

#include "crdt/base/redis_value.h"

namespace atolldb {

RedisValue parse_redis_reply(BytesView reply);
// Returns {"type": ..., "value": ...} as docs/reference/http.md describes it. No tree is built, because a
// tree of small items would be many times as large as the reply. An escaped control character takes six
// bytes, so `is_compact` writes the strings that have any in base64.
std::string redis_reply_as_json(BytesView reply, bool is_compact = false);

}  // namespace atolldb
