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

BytesView context_of(const Session& session) { return session.queued ? "multi" : "toplevel"; }

// Names what why_forbidden() has found: a denied command, or else the first forbidden key or channel.
Denial explain_refusal(const region::Access& access, const Session& session, const Command& command,
                       const std::vector<BytesView>& words) {
  const Action action = action_of(command, words);
  const region::User* user = access.user_of(session.who);
  if (user != nullptr && rules_allow(user->commands, action)) {
    size_t place = 0;
    for (const BytesView key : keys_of(command, words))
      if (!access.may(session.who, writes_key_at(command, place++) ? Need::write : Need::read, key))
        return {"key", context_of(session), Bytes(key)};
    for (const BytesView name : std::span(words).subspan(1))
      if (!may_use_channels(access, session.who, command, {words.front(), name}))
        return {"channel", context_of(session), Bytes(name)};
  }
  return {"command", context_of(session), action.name()};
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
    if (command.has(Command::kScript) && !node.cluster_has(Ability::format_15))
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

std::optional<Failure> check_rights(const Node& node, const Session& session, const Command& command,
                                    const std::vector<BytesView>& words) {
  if (session.endpoint.role == Role::sentinel) {
    if (session.endpoint.admits_anybody || node.access->knows(session.who) || command.has(Command::kAnybody))
      return std::nullopt;
    return Failure(ErrorCode::no_auth, kNotSignedIn);
  }
  std::optional<Failure> fault = why_forbidden(node, session.who, command, words);
  if (fault) node.note_refused(session, command.name, explain_refusal(*node.access, session, command, words));
  return fault;
}

Failure deny(const Node& node, const Session* session, BytesView action, BytesView hint) {
  if (session != nullptr)
    node.note_refused(*session, action, {"command", context_of(*session), Bytes(action)});
  return {ErrorCode::no_permission,
          "this user has no permissions to run the '" + Bytes(action) + "' command" + Bytes(hint)};
}

// The error comes from the script's coordinator, and names a refused command, but no key and no channel.
void note_script_error(const Node& node, const Session& session, BytesView command, BytesView error) {
  constexpr BytesView kBeforeName = "no permissions to run the '";
  if (!error.starts_with("-NOPERM")) return;
  if (const size_t at = error.find(kBeforeName); at != BytesView::npos) {
    const BytesView rest = error.substr(at + kBeforeName.size());
    return node.note_refused(session, command, {"command", "lua", Bytes(rest.substr(0, rest.find('\'')))});
  }
  const bool is_of_channel = error.find(region::kNoChannel) != BytesView::npos;
  node.note_refused(session, command, {is_of_channel ? "channel" : "key", "lua", {}});
}

std::optional<std::string> take_seat(const region::Access& access, region::Who who, Session& session) {
  const auto& allowance = access.allowance_of(who);
  if (session.seat.take(allowance)) return std::nullopt;
  session.closing = true;
  return "ERR max number of clients reached: " + allowance->why_limited(region::Limit::connections);
}

}  // namespace atolldb::resp
