#pragma once
// Changes the text of a file of users (region/io/security/access_rules.h) in place: comments, order and line
// ends stay as people wrote them. Each change is parsed before it counts, and must mean what was asked for
// and nothing else.

#include <string>
#include <string_view>

#include "crdt/base/result.h"
#include "tools/atoll/access/user_edits.h"

namespace atolldb::tools {

// Returns the text with the difference between its users and `wanted`, which lists new users last.
// Fails with Errc::invalid or Errc::too_large.
Result<std::string> text_with_users(const std::string& text, const std::string& file,
                                    const region::AccessRules& wanted);
std::string text_with_comment(const std::string& text, std::string_view line);

}  // namespace atolldb::tools
