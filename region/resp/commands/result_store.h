#pragma once
// The writing side of the STORE commands. A large result goes to the destination's draft in portions, so the
// command can free each member as it is written, and other keys are served between the portions.
//
//   ResultStore store(c, Op::sreplace, key, is_source, members);
//   while (store.goes_on()) {
//     while (store.wants_member()) store.add(next_member());
//     co_await store.write();
//   }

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

class ResultStore {
 public:
  // `replace` is Op::sreplace or Op::zreplace. The object writes the command's reply. The limit on reads
  // bounds the size of the members.
  ResultStore(Conversation& c, Op replace, BytesView key, bool is_source, size_t members);

  bool goes_on() const { return !has_replied_; }
  bool wants_member() const;
  void add(Bytes&& member);
  void add(Bytes&& member, Bytes&& score);
  // Writes the members that have been added since the previous call.
  Task<> write();

 private:
  void refuse(const Failure& failure);

  Conversation& c_;
  const BytesView key_;
  const size_t members_;
  const Op add_;
  Request next_;
  size_t added_ = 0, sent_ = 0, unsent_bytes_ = 0;
  bool is_split_ = false, asks_for_draft_ = false, has_replied_ = false;
};

}  // namespace atolldb::resp
