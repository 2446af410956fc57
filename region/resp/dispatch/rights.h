#pragma once
// Which commands somebody may give. The node looks at each request of a command once more; here a command is
// refused as a whole, before anything of it has happened.

#include <optional>
#include <string>
#include <vector>

#include "region/request/request_access.h"
#include "region/resp/dispatch/command_rules.h"

namespace atolldb::resp {

// Whether it may be given before a connection has signed in.
bool is_for_anybody(const Command& command, const std::vector<BytesView>& words);

// The error that answers the command. Nothing: it may begin. `words` are as many as the command takes.
std::optional<Failure> why_forbidden(const Node& node, region::Who who, const Command& command,
                                     const std::vector<BytesView>& words);

// Works like why_forbidden() for a connection, and reports a refusal to the node. At the Sentinel port, every
// user may ask and listen.
std::optional<Failure> check_rights(const Node& node, const Session& session, const Command& command,
                                    const std::vector<BytesView>& words);
// Reports that a handler refuses an action such as "client|kill", and returns the error. `session` is nullptr
// at a coordinator. `hint` ends the sentence.
Failure deny(const Node& node, const Session* session, BytesView action, BytesView hint = {});
// Reports the error of a script, if the script has failed for lack of a right.
void note_script_error(const Node& node, const Session& session, BytesView command, BytesView error);

// Returns the error if the user's rules on commands deny the action.
std::optional<Failure> why_denied(const region::User& user, Action action);
// Returns whether the user's rules allow other databases than 0.
bool may_select(const region::Access& access, region::Who who);

// Counts the connection among those of the user `who`. If that user has no connection left, the session is
// closed, and the error for the client is returned.
std::optional<std::string> take_seat(const region::Access& access, region::Who who, Session& session);

}  // namespace atolldb::resp
