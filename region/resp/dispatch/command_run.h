#pragma once
// Runs one Redis command, whether it comes from a connection, a transaction, a script or HTTP. The run
// chooses between the command's handler, its coroutine, and portions of the handler's request (portions.h).
// Its owner only decides where the requests go. Each request already names its database.

#include <memory>
#include <utility>
#include <vector>

#include "region/resp/dispatch/portions.h"

namespace atolldb::resp {

// Estimates the memory of a command's task: its arguments, and one request and response for each or for all.
size_t task_bytes(const Command& command, const std::vector<BytesView>& words);
// Returns the error for a command that has too many arguments for its task.
std::optional<Failure> refusal_of_task(const Command& command, const std::vector<BytesView>& words);
inline bool needs_task(const Command& command, size_t words) {
  return command.routine != nullptr || comes_in_portions(command, words);
}
inline bool sends_portions(const Command& command) {
  return command.routine == nullptr || command.has(Command::kPortions);
}

class CommandRun {
 public:
  // Creates the state of the command's coroutine, for an owner that configures this state before begin().
  Conversation& open(std::vector<Bytes>&& words, Protocol protocol, uint8_t database, const Node& node,
                     Prng& random, Hold&& hold);
  // Afterwards, the command has a conversation(), has left its only request in `call`, or has replied.
  void begin(const Command& command, Call& call, RunsOn site);
  // Begins a coroutine, which needs no Call. Requires: open().
  void begin(const Command& command, const Node& node, RunsOn site);
  // Returns nullptr unless a coroutine runs the command.
  Conversation* conversation() const { return conversation_.get(); }
  bool is_suspended() const { return conversation_ && !conversation_->done(); }
  // Requires: conversation().
  std::vector<Conversation::Asked> next_requests() { return conversation_->take_asked(); }
  // A command with only one request writes its reply to `reply`.
  void answer(uint32_t number, Response&& response, Writer reply) {
    if (conversation_) return conversation_->answer(number, std::move(response));
    write_reply(std::move(response), reply);
  }
  // Requires: the command has no conversation().
  void write_reply(Response&& response, Writer reply) {
    if (lookup_ != Op{})
      count_lookup(reply.lookups(lookup_database_), std::exchange(lookup_, Op{}), response);
    render_outcome(reply, std::move(response), render_, option_);
  }
  // Ends the coroutine, and returns its reply. Requires: conversation().
  Output take_reply() { return std::move(std::exchange(conversation_, nullptr)->output); }

 private:
  [[gnu::cold]] void continue_as_task(Call& call);
  void begin_coroutine(const Command& command, Call& call, RunsOn site);

  std::unique_ptr<Conversation> conversation_;
  Render render_ = nullptr;
  int64_t option_ = 0;
  Op lookup_{};  // This is the operation of a read that counts as a hit or a miss.
  uint8_t lookup_database_ = 0;
};

}  // namespace atolldb::resp
