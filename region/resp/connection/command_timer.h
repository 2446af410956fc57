#pragma once
// Times a connection's commands for the slow log. A transaction counts as one command.

#include <span>

#include "region/resp/dispatch/command.h"
#include "region/services/slow/ticket.h"

namespace atolldb::resp {

class CommandTimer {
 public:
  explicit CommandTimer(const Node& node) : node_(node) {}

  // An EXEC is logged with the first key of the queued commands.
  // If `began` is in the past, the command has waited for the reply that is being delivered.
  slow::Ticket begin(const Command& command, std::span<const BytesView> words, const Session& session,
                     Instant began) const;
  // A command of several requests has got the reply to one of them.
  void note_reply(const slow::Ticket& ticket) const;
  // The command has got its last reply.
  void end(const slow::Ticket& ticket, const Session& session) const;

 private:
  const Node& node_;
};

}  // namespace atolldb::resp
