#pragma once
// Decides whether a command goes on without a transaction after a coordinator has refused its transaction.
// The command then runs key by key, or in portions (docs/internals/replication/transactions.md, rule 24).

#include <span>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// `attempt` is the form in which the command was refused, without any effect.
bool falls_back(const Command& command, std::span<const BytesView> words, Attempt attempt, ErrorCode refusal);
// Does the same for the conversation's command, and the response to one of its calls of a group.
bool falls_back(const Conversation& c, const Response& response);

}  // namespace atolldb::resp
