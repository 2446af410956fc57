#pragma once
// Collects the replies to the commands of a transaction. Replies arrive in the order of execution, and are
// written in the order of the commands. A command that was split by key gets a reply that is assembled from
// the replies for its keys. A command that combines keys keeps its own reply, unless one of its keys fails.
// A read before a write keeps the values that it has got, even if some of its keys fail.

#include <map>
#include <memory>
#include <vector>

#include "region/resp/protocol/output.h"
#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

class TransactionReplies {
 public:
  // `commands` and `room` outlive the object.
  TransactionReplies(const std::vector<QueuedCommand>& commands, Room& room);

  // Each Piece (a command, or its part for one key) gets one reply via set(). Commands may share a buffer.
  void set(const Piece& piece, Output&& reply);
  void set(const Piece& piece, const std::shared_ptr<const Bytes>& reply);
  // Stores the reply of a command that combines keys. Each key then gets an empty reply or error via set().
  void set_combined(uint32_t command, Output&& reply);
  // Announces that a command on all keys skips `keys`, and gets a separate reply for each (left_out.h).
  void expect_left_out(uint32_t command, const std::vector<KeyView>& keys);
  size_t held_bytes() const { return hold_.bytes(); }
  // Returns whether a waiting reply exceeded the memory budget. The reply is kept, but no step should begin.
  bool is_overfull() const { return is_overfull_; }

  size_t written() const { return written_; }
  bool has_next() const { return written_ < replies_.size() && replies_[written_].is_set; }
  void write_next(Output& output);  // requires: has_next()

 private:
  struct Reply {
    Output own;
    std::shared_ptr<const Bytes> shared;
    size_t held = 0;
    bool is_set = false;
  };
  struct Split {
    std::vector<Bytes> replies;  // one for each key of the command
    size_t arrived = 0;
  };

  void set_part_of_walk(const Piece& piece, Output&& reply);
  void hold(uint32_t command, size_t bytes);

  const std::vector<QueuedCommand>& commands_;
  std::vector<Reply> replies_;
  std::map<uint32_t, Split> splits_;                   // by command index
  std::map<uint32_t, std::vector<KeyView>> left_out_;  // by command index
  size_t written_ = 0;
  size_t last_write_ = 0;               // the index of the last command that writes
  const Bytes* last_shared_ = nullptr;  // This pointer is only compared, and never dereferenced.
  Hold hold_;
  bool is_overfull_ = false;
};

}  // namespace atolldb::resp
