#pragma once
// The writing side of the STORE commands. A large result goes to the destination's draft in portions, so the
// command can free each member as it is written, and other keys are served between the portions.

#include <functional>
#include <optional>

#include "region/resp/dispatch/conversation.h"

namespace atolldb::resp {

// The size of a key that a command writes whole. Commands check it before their first write.
struct KeySize {
  static constexpr size_t kItemsMax = 2'200'000, kBytesMax = 128U << 20;

  size_t items = 0, bytes = 0;

  // Returns the refusal if one update cannot hold the key.
  std::optional<Failure> fault(BytesView key) const;
};

// Replies with the refusal, and returns true, if one update cannot write so many items to the key.
bool refuse_items(Conversation& c, BytesView key, size_t items);
// Returns how many of `items` remain after the arguments of LIMIT. A negative count keeps all items.
size_t items_within(int64_t items, int64_t offset, int64_t count);

// Returns a request that only lets a script or transaction pause.
inline Request cheap_read_of(BytesView key) {
  return {.op = Op::sismember, .key = Key(key), .args = {Bytes()}};
}

struct StoredMember {
  Bytes name, score = {};  // The member of a plain set has no score.
};

// Says that the numbers in a write of fields or scores may be copies of counters. Other writes stay as they
// are.
void mark_as_copy(Request& write, const Node& node);

// Replaces the key's content with `members` results of `take_next`, and writes the command's reply. `replace`
// is Op::sreplace or Op::zreplace. The limit on reads bounds the size of the members.
Task<> store_result(Conversation& c, const Node& node, Op replace, BytesView key, bool is_source,
                    size_t members, std::function<StoredMember()> take_next);

}  // namespace atolldb::resp
