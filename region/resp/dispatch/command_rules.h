#pragma once
// The ACL rules on commands, subcommands and categories (docs/reference/redis.md).
//
// A list of rules, such as "+@all -@dangerous +info", has lower-case words, and only its first word names
// @all. The last rule that covers a command decides. Lists are kept as text, so a category also covers the
// commands of later versions. User::commands has one list in each line, and a command has to pass all of
// them.

#include <array>
#include <string>
#include <vector>

#include "region/resp/dispatch/command.h"

namespace atolldb::resp {

inline constexpr std::array<BytesView, 21> kAclCategories{
    "keyspace", "read",   "write",       "set",       "sortedset",  "list",        "hash",
    "string",   "bitmap", "hyperloglog", "geo",       "stream",     "pubsub",      "admin",
    "fast",     "slow",   "blocking",    "dangerous", "connection", "transaction", "scripting"};
inline constexpr const char* kEveryCommand = "+@all";
inline constexpr const char* kNoCommand = "-@all";

// An action is a command or a subcommand, which is the unit that rules allow.
struct Action {
  const Command* command = nullptr;
  const Subcommand* sub = nullptr;

  // Returns a name such as "get" or "client|list".
  std::string name() const;
  // The categories follow from the rows' families and flags. `category` has no @.
  bool is_in(BytesView category) const;
};
Action action_of(const Command& command, std::span<const BytesView> words);
// Returns the actions of a command, a subcommand or a category with its @. An unknown name has none.
std::vector<Action> actions_named(BytesView name);

// These actions concern the whole node, so the absence of a denial does not allow them. A user needs the
// permission `need`, or a rule that grants the action (may_run_on_server() in acl_rules.h).
struct ServerAction {
  BytesView name;
  region::Need need;
  bool disturbs = false;  // The action affects the clients of other users.
};
inline constexpr std::array<ServerAction, 11> kServerActions{
    {{"info", region::Need::status},
     {"slowlog|get", region::Need::status},
     {"slowlog|len", region::Need::status},
     {"slowlog|reset", region::Need::operate},
     {"client|list", region::Need::status},
     {"client|kill", region::Need::operate, true},
     {"client|unblock", region::Need::all_write, true},
     {"config|resetstat", region::Need::operate},
     {"config|set", region::Need::operate, true},
     {"script|flush", region::Need::any_write, true},
     {"acl|log", region::Need::users}}};
// Returns whether some + rule names the action. The name of its command suffices unless the action disturbs.
// Earlier versions stored categories and such names as mere restrictions, and their users must not gain power
// over other users.
bool rules_name(BytesView lists, const ServerAction& action);

std::vector<BytesView> rules_in(BytesView list);
bool rules_allow(BytesView lists, Action action);
bool rules_allow_all(BytesView lists, BytesView name);
bool rules_allow_any(BytesView lists, BytesView name);
// Returns the value for User::allowed_commands.
std::vector<bool> wholly_allowed_commands(BytesView lists);

// Returns whether a rule such as "+get" names a category or a command of Redis or Atoll.
bool is_known_command_rule(BytesView rule);
// Appends a rule in lower case, and drops those that it overrides. Returns "", or else what was expected.
std::string add_command_rule(std::string& list, BytesView rule);
// Turns the rules of a users file or a command line into a value for User::commands. The message of an error
// says what was expected.
Result<std::string> parse_command_rules(BytesView text);
// Returns one list that allows what all of these lists allow.
std::string as_one_list(BytesView lists);

}  // namespace atolldb::resp
