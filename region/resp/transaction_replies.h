#pragma once
// The replies to the commands of a transaction. They arrive in the order of its steps, and leave in the order
// of its commands. The reply to a command that was split by key is put together from the replies to its
// pieces. A command that combines keys keeps the reply of its routine, unless one of its pieces fails.

#include <map>
#include <memory>
#include <vector>

#include "region/resp/protocol/output.h"
#include "region/resp/transaction_plan.h"

namespace atolldb::resp {

class TransactionReplies {
 public:
  // `commands` and `room` outlive the object.
  TransactionReplies(const std::vector<QueuedCommand>& commands, Room& room)
      : commands_(commands), replies_(commands.size()), hold_(room) {}

  // Each piece gets one reply, through one of these two functions. Several commands may share one buffer.
  void set(const Piece& piece, Output&& reply);
  void set(const Piece& piece, const std::shared_ptr<const Bytes>& reply);
  // Keeps the reply of a command that combines keys. Each of its pieces then gets an empty reply or an error.
  void set_combined(uint32_t command, Output&& reply);
  // The command on all keys gets a further reply for each of these keys.
  void expect_left_out(uint32_t command, const std::vector<KeyView>& keys);
  size_t held_bytes() const { return hold_.bytes(); }
  // Returns whether a waiting reply has found no room. The reply is kept, but no further step should begin.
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
    std::vector<Bytes> replies;  // by key
    size_t arrived = 0;
  };

  void set_part_of_walk(const Piece& piece, Output&& reply);
  void hold(uint32_t command, size_t bytes);

  const std::vector<QueuedCommand>& commands_;
  std::vector<Reply> replies_;
  std::map<uint32_t, Split> splits_;                   // by command
  std::map<uint32_t, std::vector<KeyView>> left_out_;  // by command
  size_t written_ = 0;
  const Bytes* last_shared_ = nullptr;  // This pointer is only compared, and never followed.
  Hold hold_;
  bool is_overfull_ = false;
};

}  // namespace atolldb::resp
