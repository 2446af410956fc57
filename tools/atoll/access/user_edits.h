#pragma once
// The changes that `atoll access` makes to a copy of the users. This class checks no names or patterns,
// because the nodes or the parser of users files check what it yields.

#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "crdt/base/result.h"
#include "region/io/security/access_rules.h"

namespace atolldb::tools {

class UserEdits {
 public:
  explicit UserEdits(region::AccessRules rules = {}) : rules_(std::move(rules)) {}

  const region::AccessRules& rules() const { return rules_; }
  const region::User* find(std::string_view name) const;

  // A change that fails leaves the users as they were.
  Status add_user(const region::User& user) { return add_users({user}); }
  Status add_users(const std::vector<region::User>& users);
  Status remove_user(const std::string& name);
  // `key` is "write", "read", "publish", "subscribe", "may" or "secrets". `value` is written as in a file.
  Status add_value(const std::string& name, std::string_view key, const std::string& value);
  Status remove_value(const std::string& name, std::string_view key, const std::string& value);
  // The value 0 removes the limit.
  Status set_limit(const std::string& name, const region::LimitInfo& limit, uint64_t value);
  // The value 1 removes the entry.
  Status set_regions(const std::string& name, uint8_t regions);
  // Replaces the rules on commands. "+@all" removes them.
  Status set_commands(const std::string& name, std::string_view text);
  Status set_far_plain(bool is_allowed);

 private:
  Result<region::User*> user_named(const std::string& name);

  region::AccessRules rules_;
};

inline bool is_of_channels(std::string_view key) { return key == "publish" || key == "subscribe"; }
// Returns the values of `key` as a file has them. Those of channels may follow from the user's keys instead.
std::vector<std::string> values_of(const region::User& user, std::string_view key);
// Names the grants that give the user all or a part of this right, such as "--write 'shop:*'".
std::vector<std::string> grants_that_allow(const region::User& user, std::string_view key,
                                           const std::string& value);

}  // namespace atolldb::tools
