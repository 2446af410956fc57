#pragma once
// A node as connections of Redis clients see it, and its replies, which must be whole.

#include <charconv>

#include "region/resp/connection/connection.h"
#include "tests/fuzz/input.h"

namespace atolldb::fuzz {

inline resp::Node redis_node() {
  resp::Node node;
  node.name = "eu-1";
  node.region = "eu";
  node.n = node.r = node.w = 3;
  node.placement.partitions = 4;
  node.figures = [] { return resp::NodeFigures{}; };
  node.region_name = [](RegionId) { return std::string("eu"); };
  node.region_of = [](NodeNumber) { return std::string("eu"); };
  node.make_token = [](const region::Seen& seen) { return Bytes(1 + seen.size(), '\1'); };
  node.open_token = [](BytesView token) -> Result<region::Seen> {
    const auto pieces = region::parse_token(token);
    if (!pieces) return pieces.error();
    region::Seen seen;
    for (const region::TokenPiece& piece : *pieces) region::join(seen, piece.seen);
    return seen;
  };
  return node;
}

inline void take_output(resp::Connection& connection, Bytes& out) {
  for (const Bytes& piece : connection.take_output()) {
    check(!piece.empty(), "an empty piece of output");
    out += piece;
  }
}

// Passes over one reply, and over those that it contains.
inline void pass_reply(BytesView& rest) {
  for (size_t left = 1; left > 0; --left) {
    const size_t end = rest.find("\r\n");
    check(end != BytesView::npos && end > 0, "a reply without an end");
    const char kind = rest.front();
    int64_t number = 0;
    std::from_chars(rest.data() + 1, rest.data() + end, number);
    rest.remove_prefix(end + 2);
    if (BytesView("+-_#:,").find(kind) != BytesView::npos || number < 0) continue;
    const auto size = static_cast<size_t>(number);
    if (kind == '$' || kind == '=') {
      check(rest.size() >= size + 2 && rest.substr(size, 2) == "\r\n",
            "a text of another length than it says");
      rest.remove_prefix(size + 2);
      continue;
    }
    check(kind == '*' || kind == '~' || kind == '%' || kind == '>', "a reply of no known kind");
    left += kind == '%' ? 2 * size : size;
  }
}

inline size_t count_replies(BytesView bytes) {
  size_t count = 0;
  for (; !bytes.empty(); ++count) pass_reply(bytes);
  return count;
}

}  // namespace atolldb::fuzz
