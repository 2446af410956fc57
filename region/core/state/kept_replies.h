#pragma once
// The replies of finished transactions that did not fit into one response (docs/internals/replication.md,
// rule 24). The client's node fetches them in portions, as fast as its client reads. The replies live only in
// this node's memory, so they are lost if the key gets another coordinator meanwhile.

#include <map>
#include <optional>
#include <vector>

#include "crdt/base/prng.h"
#include "crdt/base/time.h"
#include "region/request/request_transaction.h"

namespace atolldb::region {

inline constexpr const char* kNoRoomToKeepReplies =
    "the replies of other transactions fill this node's memory for them; try again soon";

class KeptReplies {
 public:
  static constexpr size_t kPortionBytes = 24U << 20, kSmallPortionBytes = 1U << 10;
  static constexpr size_t kPortionRepliesMax = 65'536;
  static constexpr Duration kKeptFor = Duration::seconds(120);  // since the last portion

  // Whether `transaction` may have replies of this size.
  bool has_room_for(const Request& transaction, size_t reply_bytes) const;
  bool is_full() const { return bytes_ >= kTransactionReplyBytesMax; }
  // Leaves the first portion in `response`, and keeps the replies if there are further portions.
  void keep_rest(const Request& transaction, Response& response, Prng& random, Instant now);
  // Answers Op::transaction_replies. Returns nothing if the replies are not here. Each portion but the last
  // can be asked for again.
  std::optional<Response> take_portion(const Request& request, Instant now);
  void expire(Instant now);

 private:
  struct Kept {
    Key key;
    std::vector<Bytes> replies;
    size_t dropped = 0;  // The replies before this index have arrived, and are empty.
    size_t bytes = 0;
    Instant until;
  };
  struct Cursor {
    uint64_t id = 0, reply = 0, offset = 0;
  };

  static void fill(Response& response, const Kept& kept, Cursor at, size_t bytes_max);

  std::map<uint64_t, Kept> kept_;  // by id
  size_t bytes_ = 0;
  Instant next_expiry_{INT64_MIN};
};

}  // namespace atolldb::region
