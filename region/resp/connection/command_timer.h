#pragma once
// Times a connection's commands for the slow log. A transaction counts as one command, so its steps get no
// tickets of their own.

#include <span>

#include "region/resp/dispatch/command.h"
#include "region/services/slow/ticket.h"

namespace atolldb::resp {

class CommandTimer {
 public:
  explicit CommandTimer(const Node& node) : node_(node) {}

  // Without `words`, the command is an EXEC, and is logged with the first key of the queued commands.
  // If `began` is in the past, the command has waited for the reply that is being delivered.
  slow::Ticket begin(const Command& command, std::span<const BytesView> words, const Session& session,
                     Instant began) const;
  // A command of several requests has got the reply to one of them.
  void note_reply(const slow::Ticket& ticket) const;
  // The command has got its last reply.
  void end(const slow::Ticket& ticket, const Session& session) const;

  void begin_transaction(const Command& command, std::span<const BytesView> words, const Session& session) {
    transaction_ = begin(command, words, session, node_.statistics->now());
  }
  void end_transaction(const Session& session) { end(std::exchange(transaction_, nullptr), session); }

 private:
  const Node& node_;
  slow::Ticket transaction_;
};

}  // namespace atolldb::resp
