#pragma once
// The values of the requests that read and change users (docs/internals/users.md).

#include <cstdint>
#include <string>
#include <vector>

#include "region/request/request.h"
#include "region/users/user_facts.h"

namespace atolldb::region {

// Says where a node's users come from. Op::users replies with this number.
enum class UsersSource : uint8_t {
  none = 0,  // Everybody may do everything.
  file = 1,
  cluster = 2,
  awaited = 3,  // The settings say that the cluster keeps the users, but the node has not received them.
};
const char* users_source_name(UsersSource source);

Bytes encode_users(const AccessRules& rules);
Result<AccessRules> decode_users(BytesView bytes);

// The removal of a user names only the fact that the user exists.
struct UserChange {
  std::vector<UserFact> added, removed;
};
UserChange change_between(const AccessRules& before, const AccessRules& after);
// The request holds only the difference, so it undoes no change that others have made since `before`.
Request change_users_request(const AccessRules& before, const AccessRules& after);
Result<UserChange> decode_user_change(BytesView bytes);
// Describes a change for the audit trail. The text holds no secrets and no key names.
std::string describe_user_change(const UserChange& change);

}  // namespace atolldb::region
