#pragma once
// What SCAN, SSCAN and HSCAN share: their options, patterns, and cursors.
//
// A cursor is a place in the order in which rows lie: the upper bits of a hash. It needs no memory anywhere,
// and what was there throughout is visited whatever happens to the rest. 0 is the beginning, and the end.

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

  bool takes(BytesView name) const { return !pattern || matches(*pattern, name); }
};

// Reads `cursor [MATCH p] [COUNT n] [TYPE t]` from the word `first` on. Nothing: it is wrong, and the reply
// says so.
std::optional<ScanOptions> scan_options(Conversation& c, size_t first, bool with_type);

// Runs SSCAN, HSCAN or ZSCAN with the operation that reads a page. `show` converts the value of each item.
Routine scan_items(Conversation& c, Op op, Bytes (*show)(BytesView value) = nullptr);

// Among all keys: the upper 48 bits of a key's hash.
inline constexpr uint64_t kKeyCursorMax = UINT64_MAX >> 16;
Bytes key_place(uint64_t cursor);
uint64_t key_cursor(BytesView place);
// Among the members of a set or the fields of a map: one more than the upper 52 bits of the row id that was
// last, which no client takes for another number: JavaScript's are whole below 2^53, and PHP's have a sign. A
// place is what `smembers` and `hgetall` go on behind. Two ids that are alike in these bits, with a page's
// end between them, would hide the second one: of a million members that meets one scan in millions.
Bytes item_place(uint64_t cursor);
uint64_t item_cursor(BytesView place);

}  // namespace atolldb::resp
