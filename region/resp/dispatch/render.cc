#include "region/resp/dispatch/render.h"

#include <charconv>

namespace atolldb::resp {
namespace {

const char* prefix_of(const region::Response& response) {
  if (response.outcome == region::Outcome::unknown)
    return response.code == Errc::unreplicated ? "UNREPLICATED " : "UNKNOWN ";
  switch (response.code) {
    case Errc::wrong_type:
      return "WRONGTYPE ";
    case Errc::too_large:
      return "TOOLARGE ";
    case Errc::busy:
      return "BUSY ";
    case Errc::full:
      return "FULL ";
    case Errc::unavailable:
    case Errc::version:
      return "UNAVAILABLE ";
    case Errc::behind:
      return "BEHIND ";
    case Errc::timeout:
      return "TIMEOUT ";
    case Errc::refused:
    case Errc::forbidden:
      return "NOPERM ";
    default:
      for (const char* own_code : {"CROSSSLOT ", "NOTOFFERED ", "INVALIDOBJ ", "NOGROUP ", "BUSYGROUP "})
        if (response.message.starts_with(own_code)) return "";
      return "ERR ";
  }
}

}  // namespace

std::string failure_text(const region::Response& response) { return prefix_of(response) + response.message; }

void render_failure(Writer& reply, const region::Response& response) { reply.error(failure_text(response)); }

void render_value(Writer& reply, region::Response&& response, int64_t) {
  if (!response.found) return reply.null();
  reply.bulk(std::move(response.value));
}

void render_number(Writer& reply, region::Response&& response, int64_t) { reply.integer(response.number); }

void render_decimal(Writer& reply, region::Response&& response, int64_t) {
  if (response.value.empty()) return reply.error(kCounted);
  int64_t number = 0;
  std::from_chars(response.value.data(), response.value.data() + response.value.size(), number);
  reply.integer(number);
}

void render_sum(Writer& reply, region::Response&& response, int64_t) {
  if (response.value.empty()) return reply.error(kCounted);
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
