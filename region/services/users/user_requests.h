#pragma once
// The values of the requests that read and change users (docs/internals/users.md).

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "region/request/request.h"
#include "region/services/users/user_facts.h"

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
// Returns a list of the same form. `facts` holds `count` encoded facts.
Bytes list_of_encoded_facts(size_t count, const std::vector<BytesView>& facts);
Result<AccessRules> decode_users(BytesView bytes);

// The removal of a user names only the fact that the user exists.
struct UserChange {
  std::vector<UserFact> added, removed;
  void fields(auto& io) { io(added, removed); }
};
UserChange change_between(const AccessRules& before, const AccessRules& after);
// The request holds only the difference, so it undoes no change that others have made since `before`.
Request change_users_request(const AccessRules& before, const AccessRules& after);
Result<UserChange> decode_user_change(BytesView bytes);
// Describes a change. The text holds no secrets.
std::string describe_user_change(const UserChange& change);
// Splits that description into texts that exceed `bytes_max` only if a single phrase does.
std::vector<std::string> texts_of_user_change(const UserChange& change, size_t bytes_max);
// Removes those patterns from such a text that `may_see` refuses.
std::string without_hidden_patterns(const std::string& text, const std::function<bool(BytesView)>& may_see);

}  // namespace atolldb::region
