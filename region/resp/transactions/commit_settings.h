#pragma once
// Lets commands that change the connection, such as HELLO or ATOLL.QUORUM, stand among a transaction's
// commands on keys (rule 24, "Transactions and watches", in docs/internals/replication/transactions.md).
//
// Such a command runs after the commit, so a refused transaction leaves the connection's settings alone. The
// commit anticipates its effect on the later commands. Only a command on all keys that runs before the commit
// takes the earlier changes of the database and of the consistency along.

#include <optional>

#include "region/resp/dispatch/session.h"
#include "region/resp/transactions/transaction_plan.h"

namespace atolldb::resp {

// Returns the protocol that the command chooses, if it is a well-formed HELLO.
std::optional<Protocol> protocol_chosen_by(const QueuedCommand& queued);
// Returns whether the command may change the quorums or the session token of later commands.
inline bool sets_consistency(const Command& command) {
  return command.control == Control::token || command.has(Command::kSetsQuorum);
}

// Returns whether the command changes the database, the quorums or the session token of later commands.
bool changes_settings(const QueuedCommand& queued);

// A session's quorums, and what the session does at a node that is behind its token.
struct Consistency {
  uint8_t r, w;
  region::OnBehind on_behind;

  explicit Consistency(const Session& session) : r(session.r), w(session.w), on_behind(session.on_behind) {}
  void apply_to(Session& session) const;
  void raise_to(const Consistency& other, const Node& node);
};

// A copy of everything in a session that changes_settings() concerns.
struct SessionSettings {
  uint8_t database;
  Consistency consistency;
  region::Seen seen;
  bool continued, has_lost_history;

  explicit SessionSettings(const Session& session);
  void apply_to(Session& session) const;
};

// Runs `commit`, the routine of `step`, with the strictest settings that apply to any of the step's commands.
// The session has had the settings `initial` before any of `step.settings` has run.
Task<> with_strictest_settings(Conversation& c, const Node& node, const TransactionPlan& plan,
                               const Step& step, Consistency initial, Task<> commit);

}  // namespace atolldb::resp
