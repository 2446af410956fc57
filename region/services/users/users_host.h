#pragma once
// The surrounding process provides these services to the node's replica of the users.

#include <functional>
#include <optional>

#include "region/services/users/user_set.h"

namespace atolldb::region {

struct UsersHost {
  UserSet kept;                              // The node's disk has these users.
  UsersSource fallback = UsersSource::none;  // This is the node's source until the cluster's users arrive.
  std::function<AccessRules()> file_rules = [] { return AccessRules(); };
  // Stores the users durably. Returns nothing while the write is in progress, and the node then repeats the
  // call with the same users. After a failure, the node tries again with its latest users.
  std::function<std::optional<Status>(const UserSet&)> keep = [](const UserSet&) { return ok(); };
  // Puts changed users into effect.
  std::function<void(const UserSet&)> adopt = [](const UserSet&) {};
  // The disk was empty, so only the peers can tell whether the cluster still uses the node's users file.
  bool is_file_unconfirmed = false;
  // Puts that file into effect for good.
  std::function<void()> confirm_file = [] {};
  // Answers as AccessSource::may_invite() does.
  std::function<bool(BytesView)> may_invite = [](BytesView) { return true; };
};

}  // namespace atolldb::region
