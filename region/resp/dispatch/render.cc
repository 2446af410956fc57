#include "region/resp/dispatch/render.h"

#include <algorithm>
#include <charconv>

namespace atolldb::resp {

void render_failure(Writer& reply, const region::Response& response) { reply.error(Failure(response)); }

void count_lookup(Lookups& lookups, Op op, const Response& response) {
  if (response.outcome != region::Outcome::done || region::info_of(op).site != region::OpSite::value) return;
  if (response.values.empty()) {
    const bool is_empty_page = op == Op::xrange || op == Op::xrevrange || op == Op::xread;
    const bool has_count = response.number > 0 && region::reads_key(op);
    return lookups.count((response.found && !is_empty_page) || has_count || !response.value.empty());
  }
  const BytesView absent = op == Op::httl ? "-2" : op == Op::smismember || op == Op::bitfield_read ? "0" : "";
  lookups.count(std::ranges::any_of(response.values, [absent](BytesView one) { return one != absent; }));
}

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
