#pragma once
// Decides which requests of clients the engine refuses before it handles or routes them.

#include "region/node/users_port.h"

namespace atolldb::node {

// Returns an error that the client gets, or nothing.
std::optional<Error> refusal_at_node(const region::NodeState& state, const UsersPort& users,
                                     const region::Request& request);

}  // namespace atolldb::node
