#include "crdt/base/redis_reply.h"

#include <algorithm>
#include <array>
#include <charconv>

#include "crdt/base/base64.h"
#include "crdt/base/json_string.h"
#include "crdt/base/reply_head.h"
#include "crdt/base/utf8.h"

namespace atolldb {
namespace {

constexpr int kReplyDepthMax = 500;

ReplyHead take_reply_head(BytesView& rest, int depth) {
  if (const auto head = take_reply_token(rest); head && depth <= kReplyDepthMax) return *head;
  rest = {};
  return {RedisValue::Type::error, "ERR the rest of the reply is malformed, or nested too deeply"};
}

RedisValue take_reply_value(BytesView& rest, int depth) {
  using enum RedisValue::Type;
  const ReplyHead head = take_reply_head(rest, depth);
  RedisValue value{.type = head.type, .text = Bytes(head.text)};
  const char* const end = head.text.data() + head.text.size();
  if (head.type == integer) std::from_chars(head.text.data(), end, value.integer);
  if (head.type == integer || head.type == real) std::from_chars(head.text.data(), end, value.real);
  if (head.type == boolean) value.integer = head.text == "t" ? 1 : 0;
  for (size_t i = 0; i < head.items && (!rest.empty() || (head.type == map && i % 2 == 1)); ++i)
    value.items.push_back(take_reply_value(rest, depth + 1));
  return value;
}

void append_json_bytes(std::string& out, BytesView bytes, bool is_compact) {
  const auto is_control = [](unsigned char c) { return c < ' '; };
  if (is_utf8(bytes) && !(is_compact && std::ranges::any_of(bytes, is_control)))
    return append_json_string(out, bytes);
  out.append(R"({"base64":")").append(base64(bytes)).append("\"}");
}

void append_json_scalar(std::string& out, const ReplyHead& head, bool is_compact) {
  using enum RedisValue::Type;
  if (head.type == null) {
    out += "null";
  } else if (head.type == boolean) {
    out += head.text == "t" ? "true" : "false";
  } else if (head.type == integer || (head.type == real && head.text.find('n') == BytesView::npos)) {
    out += head.text;  // JSON has no numbers for inf and nan, so these become strings.
  } else {
    if (head.type == error) out += R"({"error":)";
    append_json_bytes(out, head.text, is_compact);
    if (head.type == error) out += '}';
  }
}

void append_json_reply(std::string& out, BytesView& rest, int depth, bool is_compact) {
  const ReplyHead head = take_reply_head(rest, depth);
  if (head.type < RedisValue::Type::array) return append_json_scalar(out, head, is_compact);
  const bool has_pairs = head.type == RedisValue::Type::map;
  out += '[';
  for (size_t i = 0; i < head.items && !rest.empty(); i += has_pairs ? 2 : 1) {
    if (i > 0) out += ',';
    if (has_pairs) out += '[';
    append_json_reply(out, rest, depth + 1, is_compact);
    if (!has_pairs) continue;
    out += ',';
    append_json_reply(out, rest, depth + 1, is_compact);
    out += ']';
  }
  out += ']';
}

}  // namespace

RedisValue parse_redis_reply(BytesView reply) { return take_reply_value(reply, 0); }

std::string redis_reply_as_json(BytesView reply, bool is_compact) {
  constexpr std::array kNames{"null", "status",  "error", "string", "integer",
                              "real", "boolean", "array", "set",    "map"};
  BytesView first = reply;
  std::string out = R"({"type":")";
  out.append(kNames[static_cast<size_t>(take_reply_head(first, 0).type)]).append(R"(","value":)");
  append_json_reply(out, reply, 0, is_compact);
  out += '}';
  return out;
}

}  // namespace atolldb
