#pragma once
// Runs an EXEC on one group as an ordinary command of its pipeline. The next commands on that group can then
// begin, so that many transactions share a bundle (bundle.h). Any other EXEC has its connection to itself.

#include <optional>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Returns the name of the group if the session's queued commands take effect with a single request.
std::optional<KeyView> group_of_pipelined_exec(const Session& session, const Node& node);
// Takes those commands from the session.
Task<> begin_pipelined_exec(Conversation& c, Session& session, const Node& node);

}  // namespace atolldb::resp
