#pragma once
// Tokenizes a Redis reply in RESP2 or RESP3. Every value begins with one line, its head, which either holds
// the value or says how much follows. The caller fetches the following bytes from its buffer or socket.

#include <charconv>
#include <optional>

#include "crdt/base/redis_value.h"

namespace atolldb {

struct ReplyHead {
  RedisValue::Type type = RedisValue::Type::null;
  BytesView text = {};
  size_t items = 0;  // This many values follow. A map has two values for each entry.
  // This many bytes and a line end follow. The first `prefix` bytes name a format, such as "txt:".
  std::optional<size_t> bytes = {};
  size_t prefix = 0;
};

// `line` has no line end. Returns nothing if the line is malformed. A pushed message is an array.
inline std::optional<ReplyHead> parse_reply_head(BytesView line) {
  using enum RedisValue::Type;
  if (line.empty()) return std::nullopt;
  const char mark = line.front();
  line.remove_prefix(1);
  if (mark == ':') return ReplyHead{integer, line};
  if (mark == '+') return ReplyHead{status, line};
  if (mark == '-') return ReplyHead{error, line};
  if (mark == ',') return ReplyHead{real, line};
  if (mark == '#') return ReplyHead{boolean, line};
  if (mark == '(') return ReplyHead{string, line};
  if (mark == '_' || ((mark == '$' || mark == '*') && line == "-1")) return ReplyHead{};
  size_t size = SIZE_MAX;
  const char* const end = line.data() + line.size();
  if (std::from_chars(line.data(), end, size).ptr != end || size > SIZE_MAX / 2) return std::nullopt;
  if (mark == '$') return ReplyHead{.type = string, .bytes = size};
  if (mark == '=' && size >= 4) return ReplyHead{.type = string, .bytes = size, .prefix = 4};
  if (mark == '*' || mark == '>') return ReplyHead{array, {}, size};
  if (mark == '~') return ReplyHead{set, {}, size};
  if (mark == '%') return ReplyHead{map, {}, 2 * size};
  return std::nullopt;
}

// Removes a head from the front of `rest`, together with a string's bytes, which become the head's text.
inline std::optional<ReplyHead> take_reply_token(BytesView& rest) {
  const size_t end = rest.find("\r\n");
  auto head = parse_reply_head(end == BytesView::npos ? BytesView() : rest.substr(0, end));
  if (!head) return head;
  rest.remove_prefix(end + 2);
  if (head->items > rest.size() || (head->bytes && *head->bytes + 2 > rest.size())) {
    head.reset();
  } else if (head->bytes) {
    head->text = rest.substr(head->prefix, *head->bytes - head->prefix);
    rest.remove_prefix(*head->bytes + 2);
  }
  return head;
}

}  // namespace atolldb
