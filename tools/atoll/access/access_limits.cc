#include "tools/atoll/access/access_limits.h"

#include <algorithm>
#include <charconv>

#include "crdt/base/printable.h"

namespace atolldb::tools {
namespace {

const region::LimitInfo& limit_of(const LimitOption& option) {
  return region::kUserLimits[static_cast<size_t>(option.limit)];
}

// Returns 0 for "none".
Result<uint64_t> parse_limit(const LimitOption& option, const std::string& text) {
  if (text == "none") return uint64_t{0};
  int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error == std::errc() && end == text.data() + text.size() && value >= 1 && value <= limit_of(option).max)
    return static_cast<uint64_t>(value);
  return {Errc::invalid, "found \"" + printable(text) + "\" after " + option.flag +
                             ", expected a whole number from 1 to " + std::to_string(limit_of(option).max) +
                             ", or none to remove the limit"};
}

}  // namespace

Status check_limits(const GivenLimits& given) {
  bool has_any = given.regions != 0;
  for (const LimitOption& option : kLimitOptions) {
    const std::optional<std::string>& text = given[option.limit];
    if (!text) continue;
    if (const auto value = parse_limit(option, *text); !value) return value.error();
    has_any = true;
  }
  if (has_any) return ok();
  return {Errc::invalid,
          "found no limit, expected --requests-per-second, --bytes-per-second, --connections or --regions; "
          "`atoll access list` shows the present limits"};
}

Status set_limits(UserEdits& access, const std::string& name, const GivenLimits& given) {
  for (const LimitOption& option : kLimitOptions) {
    const std::optional<std::string>& text = given[option.limit];
    if (!text) continue;
    const auto value = parse_limit(option, *text);
    if (!value) return value.error();
    if (*value != 0 && access.find(name)->operate)
      return {Errc::refused, printable(name) +
                                 " may operate the cluster, and operators are never limited; give the "
                                 "application a user without the permission operate"};
    if (Status changed = access.set_limit(name, limit_of(option), *value); !changed) return changed;
  }
  return given.regions == 0 ? ok() : access.set_regions(name, static_cast<uint8_t>(given.regions));
}

std::string text_of_limits(const region::UserLimits& limits) {
  std::string out;
  for (const LimitOption& option : kLimitOptions)
    if (limits[option.limit] != 0)
      out += (out.empty() ? "" : ", ") + std::to_string(limits[option.limit]) + " " + option.unit;
  return out;
}

std::vector<std::string> remarks_on_limits(const region::AccessRules& rules, bool are_of_file) {
  std::vector<std::string> out;
  for (const region::User& user : rules.users)
    if (user.operate && user.limits.any())
      out.push_back("The limits of " + printable(user.name) +
                    " have no effect, because users with the permission operate are never limited.");
  if (are_of_file &&
      std::ranges::any_of(rules.users, [](const region::User& user) { return user.limits.any(); }))
    out.emplace_back(
        "Nodes of version 0.3 refuse a users file with limits, and so miss every later change, including "
        "revoked passwords: upgrade all nodes before you copy this file.");
  for (const region::User& user : rules.users)
    if (user.regions > 1)
      out.push_back("The writes of " + printable(user.name) + " wait for " + std::to_string(user.regions) +
                    " regions." +
                    (are_of_file ? " Nodes before version 0.5 refuse this file, and do not wait." : ""));
  return out;
}

}  // namespace atolldb::tools
