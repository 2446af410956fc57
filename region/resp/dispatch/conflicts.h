#pragma once
// ATOLL.CONFLICTS: what concurrent writes left behind, for Redis clients.

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

Task<> conflicts(Conversation& conversation, const Node& node);

}  // namespace atolldb::resp
