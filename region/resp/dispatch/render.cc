#include "region/resp/dispatch/render.h"

#include <charconv>

namespace atolldb::resp {

void render_failure(Writer& reply, const region::Response& response) { reply.error(Failure(response)); }

void render_value(Writer& reply, region::Response&& response, int64_t) {
  if (!response.found) return reply.null();
  reply.bulk(std::move(response.value));
}

void render_number(Writer& reply, region::Response&& response, int64_t) { reply.integer(response.number); }

void render_decimal(Writer& reply, region::Response&& response, int64_t) {
  if (response.value.empty()) return reply.error(Failure(ErrorCode::counted, kCounted));
  int64_t number = 0;
  std::from_chars(response.value.data(), response.value.data() + response.value.size(), number);
  reply.integer(number);
}

void render_sum(Writer& reply, region::Response&& response, int64_t) {
  if (response.value.empty()) return reply.error(Failure(ErrorCode::counted, kCounted));
  reply.bulk(std::move(response.value));
}

void render_found(Writer& reply, region::Response&& response, int64_t) {
  reply.integer(response.found ? 1 : 0);
}

void render_length(Writer& reply, Response&& response, int64_t) { reply.integer(std::ssize(response.value)); }

void render_first(Writer& reply, Response&& response, int64_t) {
  if (response.values.empty()) return reply.null();
  reply.bulk(std::move(response.values.front()));
}

void render_ok(Writer& reply, region::Response&&, int64_t) { reply.ok(); }

}  // namespace atolldb::resp
