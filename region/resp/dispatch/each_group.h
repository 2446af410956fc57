#pragma once
// Makes a command that treats each of its keys alike, such as MGET, MSET or DEL, atomic on each of its groups
// (docs/internals/replication/transactions.md, rule 24).
//
// A key that is alone in its group keeps its plain request. The keys of any other group travel as one call of
// their coordinator, which runs the same command on these keys alone.

#include <span>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Returns whether the command has Command::kEachKey, and names several groups, one of them more than once.
bool repeats_one_of_its_groups(const Command& command, std::span<const BytesView> words, uint8_t database,
                               const Placement& placement);

// Works like Conversation::ask_all(), and calls the groups in an Attempt::each_group.
// Requires: each request is that of the command's key with the same index.
Task<std::vector<Response>> ask_each_group(Conversation& c, const Node& node, std::vector<Request> requests);

}  // namespace atolldb::resp
