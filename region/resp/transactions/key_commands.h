#pragma once
// Runs a transaction's commands on one group at the group's coordinator, with the handlers and the replies of
// the Redis port. Any client can send a transaction request, so every command is checked again: it must stay
// within the request's KeyScope, and must not write in a read-only request.
//
// A refused command (refusal_check.h) makes the whole request fail. An encoded request only gets its
// response, because its sender knows whether other commands depend on it.

#include <array>
#include <optional>
#include <vector>

#include "region/request/request_transaction.h"
#include "region/resp/dispatch/command_run.h"
#include "region/resp/dispatch/key_scope.h"
#include "region/resp/dispatch/refusal_check.h"
#include "region/resp/protocol/parser.h"

namespace atolldb::resp {

// Returns the only key that a command names, if the command can be a part of that key's update.
std::optional<BytesView> sole_key_of(const Command& command, std::span<const BytesView> words);
// Returns whether a write such as MSET names one key repeatedly and no other, and so makes several requests.
bool repeats_its_key(const Command& command, std::span<const BytesView> words);
// Returns whether the command can name several keys, and its effect on one key depends on the others.
inline bool combines_keys(const Command& command) {
  if (command.has(Command::kIsolated)) return true;
  return may_name_several_keys(command) &&
         !command.has(Command::kScript | Command::kAtOnce | Command::kEachKey);
}
inline bool moves_from_first_key(const Command& command) {
  return command.has(Command::kMoves | Command::kSwaps);
}

class KeyCommands final : public region::TransactionCommands {
 public:
  KeyCommands(const Node& node, uint64_t seed);

  Result<const region::Request*> next(const region::Request& transaction) override;
  void answer(region::Response&& response) override;
  size_t reply_bytes() const override { return reply_bytes_; }
  size_t held_bytes() const override { return node_.room->bytes(); }
  uint64_t take_steps() override { return std::exchange(steps_, 0); }
  std::vector<Bytes> take_replies() override { return std::move(replies_); }
  std::vector<Bytes> copy_replies() const override { return replies_; }
  std::vector<Bytes> end_part() override;
  bool is_independent() const override;
  std::optional<size_t> expect_provisional() override;
  Bytes rewrite_reply(size_t index, region::Response&& response) override;

 private:
  // This is what it takes to write the reply with this index again.
  struct Provisional {
    size_t index = 0;
    Render render = nullptr;
    Protocol protocol{};
  };

  BytesView rights_of_command(const region::Request& transaction) const;
  KeyScope scope_of_command(const region::Request& transaction) const;
  Status choose_group(const region::Request& transaction, BytesView key);
  Status take_marker(const region::Request& transaction, const std::vector<BytesView>& words);
  Status adopt(const region::Request& transaction, region::Request& request) const;
  Status begin_command(const region::Request& transaction);
  Status begin_encoded(const region::Request& transaction, const std::vector<BytesView>& words);
  void end_encoded(region::Response&& response);
  void learn_scripts(const region::Request& transaction);
  void take_asked();
  void fail_if_refused(const Output& reply);
  void end_command(Output&& output);

  Node node_;
  Session session_;
  Prng random_;
  // An encoded request is one word, which can be longer than the largest value.
  CommandParser parser_{ParserLimits{.bulk_bytes_max = ParserLimits().command_bytes_max}};
  size_t read_ = 0;  // the bytes of the transaction's commands that have been parsed
  std::array<region::KnownScripts::Source, 4> sources_;  // The calls of a bundle share these sources.
  // The running command of a wide transaction uses this key's group, and these rights unless they are empty.
  Bytes home_, confined_rights_;
  bool has_marker_ = false;  // A group marker has chosen both for the next command.
  bool knows_texts_ = false;
  bool is_uncommitted_ = false;
  const region::Request* transaction_ = nullptr;  // This is the argument of the latest next().
  // The digest of the response that a sender of version 0.4 expects to its encoded request, or empty.
  Bytes expected_digest_;
  std::optional<Error> failure_;      // If this is set, nothing of the transaction may take effect.
  const Command* command_ = nullptr;  // This is nullptr during an encoded request.
  RefusalCheck check_;
  bool has_short_read_ = false;
  bool has_written_ = false;  // Scripts do not count, because a failed script undoes its own writes.
  CommandRun run_;
  Render render_ = nullptr;  // This writes the reply of a command that has no coroutine.
  std::vector<Conversation::Asked> asked_;
  size_t answered_ = 0;  // how many requests of `asked_` have been answered
  std::vector<Bytes> replies_;
  std::vector<Bytes> replies_of_part_;    // responses to encoded requests, while the transaction stays open
  std::vector<Provisional> provisional_;  // The indexes ascend.
  size_t reply_bytes_ = 0;
  uint64_t steps_ = 0;
  std::optional<size_t> last_large_;  // the index in replies_ of the last large reply that was kept
};

}  // namespace atolldb::resp
