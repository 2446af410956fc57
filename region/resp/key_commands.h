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

// The only key that a command names, if the command can be a part of that key's update. Atoll's own commands
// cannot: they name updates, and the writes of a draft have no names yet.
std::optional<BytesView> sole_key_of(const Command& command, std::span<const BytesView> words);

class KeyCommands final : public region::TransactionCommands {
 public:
  KeyCommands(const Node& node, uint64_t seed);

  Result<const region::Request*> next(const region::Request& transaction) override;
  void answer(region::Response&& response) override;
  std::vector<Bytes> take_replies() override { return std::move(replies_); }

 private:
  Status begin_command(const region::Request& transaction);
  void begin_routine(const region::Request& transaction, const Command& command,
                     const std::vector<BytesView>& words);
  void take_asked();
  void end_command(Output&& output);

  Node node_;
  Session session_;
  Prng random_;
  CommandParser parser_;
  size_t read_ = 0;  // bytes of the transaction's commands
  bool knows_texts_ = false;
  // The command in progress is a conversation, or else one request with `render_`.
  std::optional<Conversation> conversation_;
  Render render_ = nullptr;
  int64_t option_ = 0;
  std::vector<Conversation::Asked> asked_;
  size_t answered_ = 0;  // of asked_
  std::vector<Bytes> replies_;
  size_t reply_bytes_ = 0;
  std::optional<size_t> last_large_;  // index into replies_
};

}  // namespace atolldb::resp
