#pragma once
// Translates a Redis ACL file, as ACL SAVE writes it, into users of Atoll.

#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "region/request/request_access.h"

namespace atolldb::tools {

struct RedisUsers {
  std::vector<region::User> users;
  std::vector<std::string> remarks;  // where a user gets other rights than in Redis, or none
};

// Errc::invalid, "FILE:LINE: found RULE, ...": a rule without counterpart. Passwords are never repeated.
Result<RedisUsers> read_redis_users(std::string_view text, const std::string& file);

}  // namespace atolldb::tools
