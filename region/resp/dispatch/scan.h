#pragma once
// What SCAN, SSCAN and HSCAN share: their options, patterns, and cursors.
//
// A cursor is a position in the order of the rows: the upper bits of a hash. Nodes keep no state for it. An
// item that exists throughout a scan is visited, however the others change. A scan begins and ends with 0.

#include <optional>
#include <string>

#include "crdt/base/glob.h"
#include "region/resp/dispatch/conversation.h"

namespace atolldb::resp {

struct ScanOptions {
  uint64_t cursor = 0;
  std::optional<Bytes> pattern, type;
  uint64_t count = 10;
  // The size of a page of members or fields. It is COUNT, if that is given.
  int64_t page_items = 100;
  bool only_names = false;  // NOVALUES or NOSCORES is given.

  bool takes(BytesView name) const { return !pattern || matches(*pattern, name); }
};

// Parses the cursor at index `first`, and the options of a scan with the operation `op`. On an error, replies
// and returns nothing.
std::optional<ScanOptions> scan_options(Conversation& c, size_t first, Op op);

// Runs SSCAN, HSCAN or ZSCAN with the operation that reads a page. `show` converts the value of each item.
Task<> scan_items(Conversation& c, Op op, Bytes (*show)(BytesView value) = nullptr);

// A cursor over keys is the upper 48 bits of a key's hash.
inline constexpr uint64_t kKeyCursorMax = UINT64_MAX >> 16;
Bytes key_place(uint64_t cursor);
uint64_t key_cursor(BytesView place);
// A cursor over members or fields is the upper 52 bits of the last row id, plus 1. Every client can represent
// it: JavaScript's integers are exact below 2^53, and PHP's are signed. A `place` is the position after which
// `smembers` and `hgetall` continue. No page ends between two ids that share these bits
// (crdt::may_end_page()).
Bytes item_place(uint64_t cursor);
uint64_t item_cursor(BytesView place);

}  // namespace atolldb::resp
