#pragma once
// Writes the replies in which the Sentinel port and the replica port differ from the standalone port.

#include "region/resp/dispatch/command.h"
#include "region/resp/dispatch/info.h"

namespace atolldb::resp {

// Works like find_command(). The Sentinel port has few commands, and none of them touches data.
const Command* find_sentinel_port_command(BytesView name);
inline const Command* find_command_of(const Session& session, BytesView name) {
  return session.endpoint.role == Role::sentinel ? find_sentinel_port_command(name) : find_command(name);
}

// Describes the port of the connection. `session` is nullptr at a coordinator.
ShownPort shown_port(const Node& node, const Session* session);

}  // namespace atolldb::resp
