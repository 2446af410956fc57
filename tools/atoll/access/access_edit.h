#pragma once
// Replaces a file of users by a changed one: nodes and people see the old file or the new one, never a part.

#include <functional>
#include <string>

#include "crdt/base/result.h"
#include "tools/atoll/access/access_text.h"

namespace atolldb::tools {

// Errc::io, or Errc::invalid for a file with a mistake.
Result<std::string> read_access(const std::string& file);

// Gets the text of a users file and its users, and returns the new text.
using AccessEdit = std::function<Result<std::string>(const std::string&, const region::AccessRules&)>;
// Mode and owner stay. Two commands at a time take turns. Nothing is written when `change` fails.
Status edit_access(const std::string& file, const AccessEdit& change);

}  // namespace atolldb::tools
