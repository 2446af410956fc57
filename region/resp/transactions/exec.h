#pragma once
// The task of EXEC, which takes the queued commands from the session, and runs them (execution.h).

#include <optional>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Requires: the command has its connection to itself.
Task<> run_exec(Conversation& c, const Node& node);

// Returns the name of the group if the session's queued commands take effect with a single small request.
std::optional<KeyView> group_of_pipelined_exec(const Session& session, const Node& node);
// Runs such an EXEC beside the other commands on its group, so that many can share a bundle (bundle.h).
Task<> run_joined_exec(Conversation& c, const Node& node);

}  // namespace atolldb::resp
