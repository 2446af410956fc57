#pragma once
// The limits of users, as `atoll access` reads them from its command line, sets them and shows them.

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "tools/atoll/access/user_edits.h"

namespace atolldb::tools {

struct LimitOption {
  region::Limit limit;
  const char* flag;
  const char* unit;
  const char* help;
};
inline constexpr std::array<LimitOption, region::kUserLimits.size()> kLimitOptions{{
    {region::Limit::requests, "--requests-per-second", "requests/s", "The most requests per second"},
    {region::Limit::bytes, "--bytes-per-second", "bytes/s",
     "The most bytes of requests and replies per second"},
    {region::Limit::connections, "--connections", "connections", "The most open connections"},
}};

// The values of the options as they were typed. A limit without a value stays as it is.
struct GivenLimits : region::ByLimit<std::optional<std::string>> {
  int regions = 0;  // This is 0 if the option is absent.
};

// Errc::invalid: no option was given, or a value is neither "none" nor a number in its range.
Status check_limits(const GivenLimits& given);
// Requires: the user exists. Errc::refused: the user may operate the cluster, and so cannot be limited.
Status set_limits(UserEdits& access, const std::string& name, const GivenLimits& given);

// "1000 requests/s, 50 connections"; empty without limits.
std::string text_of_limits(const region::UserLimits& limits);
// What an operator has to know about the limits.
std::vector<std::string> remarks_on_limits(const region::AccessRules& rules, bool are_of_file);

}  // namespace atolldb::tools
