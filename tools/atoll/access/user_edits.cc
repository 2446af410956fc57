#include "tools/atoll/access/user_edits.h"

#include <algorithm>

#include "crdt/base/printable.h"
#include "region/resp/commands/acl_rules.h"
#include "region/resp/dispatch/command_rules.h"
#include "tools/atoll/base/words.h"

namespace atolldb::tools {
namespace {

void set_values(region::User& user, std::string_view key, const std::vector<std::string>& values) {
  if (key == "secrets") user.secrets = values;
  if (key == "may")
    for (const region::UserRight& right : region::kUserRights)
      user.*right.member = std::ranges::count(values, right.name) > 0;
  if (key == "secrets" || key == "may") return;
  region::ChannelRights channels = user.channel_rights();
  auto& patterns = key == "write"     ? user.write
                   : key == "read"    ? user.read
                   : key == "publish" ? channels.publish
                                      : channels.subscribe;
  patterns.clear();
  for (std::string value : values) {
    const bool open = value.ends_with('*');
    if (open) value.pop_back();
    patterns.push_back({std::move(value), open});
  }
  if (is_of_channels(key)) user.channels = std::move(channels);
}

bool pattern_includes(std::string_view wide, std::string_view narrow) {
  return wide.ends_with('*') ? narrow.starts_with(wide.substr(0, wide.size() - 1)) : wide == narrow;
}

}  // namespace

std::vector<std::string> values_of(const region::User& user, std::string_view key) {
  if (key == "secrets") return user.secrets;
  std::vector<std::string> out;
  if (key == "may") {
    for (const region::UserRight& right : region::kUserRights)
      if (user.*right.member) out.emplace_back(right.name);
    return out;
  }
  const region::ChannelRights channels = user.channel_rights();
  for (const region::KeyPattern& pattern : key == "write"     ? user.write
                                           : key == "read"    ? user.read
                                           : key == "publish" ? channels.publish
                                                              : channels.subscribe)
    out.push_back(pattern.text + (pattern.all_that_begin_so ? "*" : ""));
  return out;
}

std::vector<std::string> grants_that_allow(const region::User& user, std::string_view key,
                                           const std::string& value) {
  std::vector<std::string> grants;
  const auto add_overlapping = [&](std::string_view list, std::string_view right) {
    for (const std::string& held : values_of(user, list))
      if (pattern_includes(held, right) || pattern_includes(right, held))
        grants.push_back("--" + std::string(list) + " " + shell_word(held));
  };
  add_overlapping(key, value);
  if (key == "read") add_overlapping("write", value);
  if (key == "may" && value == "status") add_overlapping(key, "operate");
  if (key == "may" && value == "backup-users") add_overlapping(key, "users");
  return grants;
}

const region::User* UserEdits::find(std::string_view name) const {
  const auto found = std::ranges::find(rules_.users, name, &region::User::name);
  return found == rules_.users.end() ? nullptr : &*found;
}

Result<region::User*> UserEdits::user_named(const std::string& name) {
  const auto found = std::ranges::find(rules_.users, name, &region::User::name);
  if (found == rules_.users.end()) return {Errc::not_found, "found no user \"" + printable(name) + "\""};
  return &*found;
}

Status UserEdits::add_users(const std::vector<region::User>& users) {
  rules_.users.insert(rules_.users.end(), users.begin(), users.end());
  return ok();
}

Status UserEdits::remove_user(const std::string& name) {
  const auto user = user_named(name);
  if (!user) return user.error();
  rules_.users.erase(rules_.users.begin() + (*user - rules_.users.data()));
  return ok();
}

Status UserEdits::add_value(const std::string& name, std::string_view key, const std::string& value) {
  const auto user = user_named(name);
  if (!user) return user.error();
  auto values = values_of(**user, key);
  values.push_back(value);
  set_values(**user, key, values);
  return ok();
}

Status UserEdits::remove_value(const std::string& name, std::string_view key, const std::string& value) {
  const auto user = user_named(name);
  if (!user) return user.error();
  auto values = values_of(**user, key);
  const auto found = std::ranges::find(values, value);
  if (found == values.end()) return {Errc::not_found, "found no such entry of \"" + printable(name) + "\""};
  values.erase(found);
  set_values(**user, key, values);
  return ok();
}

Status UserEdits::set_limit(const std::string& name, const region::LimitInfo& limit, uint64_t value) {
  const auto user = user_named(name);
  if (!user) return user.error();
  (*user)->limits[limit.limit] = value;
  return ok();
}

Status UserEdits::set_regions(const std::string& name, uint8_t regions) {
  const auto user = user_named(name);
  if (!user) return user.error();
  (*user)->regions = regions == 1 ? uint8_t{0} : regions;
  return ok();
}

Status UserEdits::set_commands(const std::string& name, std::string_view text) {
  const auto user = user_named(name);
  if (!user) return user.error();
  const auto rules = resp::parse_command_rules(text);
  if (!rules)
    return {Errc::invalid, "found --commands '" + printable(text) + "', expected " + rules.error().message};
  resp::set_server_actions(**user, {});
  (*user)->commands = *rules;
  return ok();
}

Status UserEdits::set_far_plain(bool is_allowed) {
  rules_.far_plain = is_allowed;
  return ok();
}

}  // namespace atolldb::tools
