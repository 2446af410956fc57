#pragma once
// Describes connections for other commands than CLIENT.

#include <string>

#include "region/resp/dispatch/session.h"

namespace atolldb::resp {

// Returns the line of CLIENT LIST, without its line break, for a connection that has just sent `command`.
std::string describe_client(const Node& node, const Session& session, BytesView command);

}  // namespace atolldb::resp
