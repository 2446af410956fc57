#pragma once
// Applies a user's rules on commands to the operations of the HTTP port and of the C++ library. An operation
// needs the Redis commands that do the same. The Redis port checks its commands instead (rights.h).

#include "region/request/request_access.h"

namespace atolldb::resp {

// Fails with Errc::forbidden.
Status check_command_rules(const region::Access& access, region::Who who, const region::Request& request,
                           bool is_http = false);

}  // namespace atolldb::resp
