#pragma once
// Converts a node's responses to Redis replies.

#include "region/request/request.h"
#include "region/resp/dispatch/writer.h"

namespace atolldb::resp {

using region::Op;
using region::Request;
using region::Response;

// Each command defines the meaning of its `option`.
using Render = void (*)(Writer& reply, region::Response&& response, int64_t option);

// Requires: the outcome is not `done`. The error's first word tells programs what to do. ERR and WRONGTYPE
// mean that the command is wrong. BUSY, FULL, UNAVAILABLE, BEHIND and TIMEOUT mean that it had no effect and
// can be retried. UNKNOWN means that it may have taken effect.
void render_failure(Writer& reply, const region::Response& response);

// Counts the response to a read as a hit or a miss, unless the read has failed or has no key.
void count_lookup(Lookups& lookups, Op op, const Response& response);

// Renders the response with `render`, or as an error if its request was not done.
inline void render_outcome(Writer& reply, Response&& response, Render render, int64_t option = 0) {
  if (response.outcome != region::Outcome::done) return render_failure(reply, response);
  render(reply, std::move(response), option);
}

// The reply to a retried increment that was recognized by its request id. The original result is not stored,
// and the current value may include other clients' increments.
inline constexpr const char* kCounted =
    "the increment was counted, once; the node that processed it went down before it could "
    "return the new value: do not retry, and read the counter instead";

void render_value(Writer& reply, region::Response&& response, int64_t option);    // bulk, or null
void render_number(Writer& reply, region::Response&& response, int64_t option);   // Response::number
void render_decimal(Writer& reply, region::Response&& response, int64_t option);  // value, as a number
void render_sum(Writer& reply, region::Response&& response, int64_t option);      // value, as a string
void render_found(Writer& reply, region::Response&& response, int64_t option);    // 1 or 0
void render_length(Writer& reply, region::Response&& response, int64_t option);   // the size of the value
void render_first(Writer& reply, region::Response&& response, int64_t option);    // values[0], or null
void render_ok(Writer& reply, region::Response&& response, int64_t option);

}  // namespace atolldb::resp
