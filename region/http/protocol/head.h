#pragma once
// Heads of HTTP/1.1 messages: those of requests are understood, those of answers are written. Strict where
// two readers could see two requests (RFC 9112, 11.2): a proxy in front of a node must never take for a body
// what the node takes for the next request.

#include <cstdint>
#include <optional>

#include "crdt/base/bytes.h"
#include "region/http/protocol/call.h"

namespace atolldb::http {

// A target holds the longest key with every byte escaped, and a cursor that contains a key or member.
inline constexpr size_t kTargetBytesMax = 320U << 10;

struct Head {
  Call call;                       // without its body
  std::optional<uint64_t> length;  // of the body; nothing: chunks, or no body
  bool chunked = false;
  bool expects_continue = false;  // the body comes once the client has been told to go on
};

// The whole head, its empty line included. Nothing: `head` has it. Otherwise why it is refused; what follows
// cannot be understood either.
std::optional<Answer> parse_head(BytesView text, Head& head);

// The answer to `call` as it is sent at `wall_ms`. `close`: nothing follows it.
Bytes answer_bytes(const Answer& answer, const Call& call, bool close, uint64_t wall_ms);

}  // namespace atolldb::http
