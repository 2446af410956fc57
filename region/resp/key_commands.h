#pragma once
// The commands of a transaction on one key, as the key's coordinator reads them. They have the handlers and
// the replies of the Redis port. Any client can send a transaction request, so every command is checked
// again: it must name the request's key and no other, and must not write in a request that only reads.

#include <optional>
#include <vector>

#include "region/request/request_transaction.h"
#include "region/resp/dispatch/command.h"
#include "region/resp/protocol/parser.h"

namespace atolldb::resp {

// Returns the only key that a command names, if the command can be a part of that key's update.
std::optional<BytesView> sole_key_of(const Command& command, std::span<const BytesView> words);
// Returns whether a write such as MSET names one key repeatedly and no other. It then makes several requests.
bool repeats_its_key(const Command& command, std::span<const BytesView> words);
// Returns whether the command is an SPOP of so many members that a group removes them in portions.
bool pops_in_portions(const std::vector<BytesView>& words);

class KeyCommands final : public region::TransactionCommands {
 public:
  KeyCommands(const Node& node, uint64_t seed);

  Result<const region::Request*> next(const region::Request& transaction) override;
  void answer(region::Response&& response) override;
  size_t reply_bytes() const override { return reply_bytes_; }
  std::vector<Bytes> take_replies() override { return std::move(replies_); }
  std::vector<Bytes> end_part() override;

 private:
  Status begin_command(const region::Request& transaction);
  Status begin_encoded(const region::Request& transaction, const std::vector<BytesView>& words);
  void end_encoded(region::Response&& response);
  void begin_routine(const region::Request& transaction, const Command& command,
                     const std::vector<BytesView>& words);
  void take_asked();
  void end_command(Output&& output);

  Node node_;
  Session session_;
  Prng random_;
  CommandParser parser_;
  size_t read_ = 0;  // the bytes of the transaction's commands that are parsed
  bool knows_texts_ = false;
  bool stays_open_ = false;
  // Version 0.4 sends the digest of the response that it expects to an encoded request.
  Bytes expected_digest_;
  bool has_other_digest_ = false;
  // The command in progress is a conversation, or one request with `render_`, or else an encoded request.
  std::optional<Conversation> conversation_;
  Render render_ = nullptr;
  int64_t option_ = 0;
  std::vector<Conversation::Asked> asked_;
  size_t answered_ = 0;  // an index into `asked_`
  std::vector<Bytes> replies_;
  std::vector<Bytes> replies_of_part_;  // These answer the encoded requests of a part that stays open.
  size_t reply_bytes_ = 0;
  std::optional<size_t> last_large_;  // index into replies_
};

}  // namespace atolldb::resp
