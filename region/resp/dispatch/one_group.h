#pragma once
// Runs a short command on the keys of one group at the group's coordinator, as a transaction of that one
// command. Unlike a lone command (lone_command.h), it lets the later commands of its pipeline begin.

#include <optional>
#include <span>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

// Returns keys_in(). For a script, it returns only the keys in the group of the first key that is not empty.
std::vector<KeyView> placed_keys_of(const Command& command, std::span<const BytesView> words,
                                    uint8_t database, const Placement& placement);
// Returns the command's first key, if a coordinator can run the command on the group of that key alone.
std::optional<KeyView> key_of_sole_group(const Command& command, std::span<const BytesView> words,
                                         uint8_t database, const Placement& placement);
// Returns whether the command is no script, and names different keys that are all in one group.
bool spans_one_group(const Command& command, std::span<const BytesView> words, uint8_t database,
                     const Placement& placement);

// Returns a call whose transaction consists of the command `words`. The first key outlives the call.
GroupCall call_on_keys(const Conversation& c, const Node& node, const std::vector<BytesView>& words,
                       const std::vector<KeyView>& keys);
// Returns a call whose transaction consists of the conversation's command.
GroupCall call_of_command(const Conversation& c, const Node& node);
// Passes on the last reply of such a transaction, or its failure.
void write_last_reply(Conversation& c, Response&& response);
// A command that falls back goes on as its own task at the port.
Task<> run_at_coordinator(Conversation& c, const Node& node);
// Runs the command with its session's write checks (rule 58), or refuses the command.
Task<> run_checked(Conversation& c, const Node& node);

}  // namespace atolldb::resp
