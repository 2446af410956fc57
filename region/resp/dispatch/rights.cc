#include "region/resp/dispatch/rights.h"

#include <algorithm>

#include "region/resp/dispatch/channels.h"

namespace atolldb::resp {
namespace {

using region::Need;

constexpr const char* kNotSignedIn = "Authentication required.";
constexpr const char* kNoKey = "this user has no permissions to access one of the keys used as arguments";

bool may_touch_keys(const region::Access& access, region::Who who, const Command& command,
                    const std::vector<BytesView>& words) {
  size_t place = 0;
  const auto may_touch = [&](BytesView key) {
    return access.may(who, writes_key_at(command, place++) ? Need::write : Need::read, key);
  };
  // Most commands have one key, and need no list.
  if (has_one_key(command)) return may_touch(words[1]);
  return std::ranges::all_of(keys_of(command, words), may_touch);
}

}  // namespace

bool is_for_anybody(const Command& command, const std::vector<BytesView>& words) {
  return command.keys.empty() && command.has(Command::kAnybody, words);
}

std::optional<Failure> why_denied(const region::User& user, Action action) {
  const size_t number = action.command->number;
  if ((number < user.allowed_commands.size() && user.allowed_commands[number]) ||
      rules_allow(user.commands, action))
    return std::nullopt;
  return Failure(ErrorCode::no_permission,
                 "User " + user.name + " has no permissions to run the '" + action.name() + "' command");
}

bool may_select(const region::Access& access, region::Who who) {
  static const Command* const selection = find_command("select");
  const region::User* user = access.user_of(who);
  return user == nullptr || rules_allow(user->commands, {selection});
}

std::optional<Failure> why_forbidden(const Node& node, region::Who who, const Command& command,
                                     const std::vector<BytesView>& words) {
  const region::Access& access = *node.access;
  if (access.is_open()) return std::nullopt;
  const region::User* user = access.user_of(who);
  if (is_for_anybody(command, words)) {
    // A load balancer's INFO needs no authentication, but an authenticated user is held to its rules.
    const bool is_anonymous = user == nullptr || (who == region::Who{} && user->name == region::kDefaultUser);
    if (is_anonymous || command.has(Command::kAnybody)) return std::nullopt;
    return why_denied(*user, action_of(command, words));
  }
  if (user == nullptr && !access.knows(who)) return Failure(ErrorCode::no_auth, kNotSignedIn);
  if (user != nullptr && !user->commands.empty()) {
    if (auto denial = why_denied(*user, action_of(command, words))) return denial;
    if (command.has(Command::kScript) && !node.has_format_15())
      return Failure(ErrorCode::no_permission,
                     "a user with rules on commands can run scripts once every node runs version 0.6, "
                     "because older nodes would ignore the rules");
  }
  const Need all = (command.flags & Command::kWrite) != 0 ? Need::all_write : Need::all_read;
  if ((command.flags & Command::kAllKeys) != 0 && !access.may(who, all))
    return Failure(ErrorCode::no_permission,
                   std::string("this user has no permissions to run the '") + command.name + "' command");
  if (!may_touch_keys(access, who, command, words)) return Failure(ErrorCode::no_permission, kNoKey);
  if (!may_use_channels(access, who, command, words))
    return Failure(ErrorCode::no_permission, region::kNoChannel);
  return std::nullopt;
}

std::optional<std::string> take_seat(const region::Access& access, region::Who who, Session& session) {
  const auto& allowance = access.allowance_of(who);
  if (session.seat.take(allowance)) return std::nullopt;
  session.closing = true;
  return "ERR max number of clients reached: " + allowance->why_limited(region::Limit::connections);
}

}  // namespace atolldb::resp
