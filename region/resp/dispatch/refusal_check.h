#pragma once
// Tells a refusal from an ordinary error (docs/internals/replication.md, rule 24).
//
// An *ordinary error*, such as WRONGTYPE, is one that Redis returns too. A program can foresee it, so its
// transaction or script continues. A *refusal* is an error for a command that Redis would have run. Later
// commands may delete what the refused command should have read or copied, so a refusal discards the
// transaction or script.
//
// Only codes decide, and never messages. These are the codes of the responses, and the code of the
// reply's outcome. A handler that refuses a command by itself must therefore not use the code ERR.

#include <optional>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// A read that was cut short (Conversation::is_cut_short) is refused afterwards if such a command follows.
inline bool may_destroy_unread(const Command& command) {
  return (command.flags & Command::kWrite) != 0 && !command.has(Command::kOnConsumers);
}
inline constexpr const char* kWriteAfterShortRead =
    "a write follows a read of stream entries that do not fit into one reply; read fewer with COUNT";

// Each run of a command has a check of its own.
class RefusalCheck {
 public:
  // Takes each response that the command gets.
  void note(const Command& command, const Response& response);
  // Returns the refusal, if the command's reply is one. Its code may be a cause (crdt/base/causes.h).
  std::optional<Error> refusal_in(const Output& reply) const;

 private:
  std::optional<Errc> code_;
  bool is_scripts_reply_ = false;  // A script can return any error, so the code of its reply means nothing.
};

}  // namespace atolldb::resp
