#include "region/resp/dispatch/command_rules.h"

#include <algorithm>

#include "crdt/base/printable.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

BytesView take_until(BytesView& text, char separator) {
  const BytesView part = text.substr(0, text.find(separator));
  text.remove_prefix(std::min(text.size(), part.size() + 1));
  return part;
}

// Returns whether the category is that of the command's data type or purpose.
bool is_of_family(const Command& command, BytesView category) {
  if ((command.has(kOnCopies | kSetsQuorum | kOnConnection) || command.control == Control::token) &&
      !command.has(kAdmin))
    return category == "connection";
  if (command.has(kClusterPort)) return category == "connection" && command.subcommands.empty();
  if (command.has(kComputesKeys)) return category == "list" || category == "set" || category == "sortedset";
  if (command.is_in("generic") || command.has(kWalksDatabase) ||
      (command.has(kAllKeys) && command.has(kWrite)))
    return category == "keyspace";
  if (command.is_in("sorted-set")) return category == "sortedset";
  return command.is_in("transactions") ? category == "transaction" : command.is_in(category);
}

bool rule_covers(BytesView name, Action action) {
  if (name.starts_with('@')) return name == "@all" || action.is_in(name.substr(1));
  return take_until(name, '|') == action.command->name &&
         (name.empty() || (action.sub != nullptr && name == action.sub->name));
}

bool list_allows(BytesView list, Action action) {
  bool is_allowed = false;
  while (!list.empty())
    if (const BytesView rule = take_until(list, ' ');
        !rule.empty() && rule.starts_with('+') != is_allowed && rule_covers(rule.substr(1), action))
      is_allowed = !is_allowed;
  return is_allowed;
}

// Redis can also confine a command without subcommands to a first argument, as in +select|1.
bool names_subcommand(BytesView name) {
  const BytesView first = name.substr(0, name.find('|'));
  return !name.starts_with('@') && !name.ends_with('|') &&
         (find_command(first) == nullptr || !actions_named(name).empty() || why_not_offered(name) != nullptr);
}

}  // namespace

std::string Action::name() const {
  return sub != nullptr ? Bytes(command->name) + "|" + sub->name : command->name;
}

bool Action::is_in(BytesView category) const {
  if (sub == nullptr && !command->subcommands.empty() && !takes(command->arity, 1)) return category == "slow";
  const uint64_t flags = sub == &kHelp ? 0 : command->flags | (sub != nullptr ? sub->flags : 0);
  const auto has = [flags](uint64_t any) { return (flags & any) != 0; };
  if (category == "fast" || category == "slow") return has(kFast) == (category == "fast");
  if (category == "blocking") return has(kBlocks) || (has(kOnCopies) && command->routine != nullptr);
  const bool is_admin = has(kAdmin) && !(sub != nullptr && (sub->flags & kEveryUser) != 0);
  if (category == "admin") return is_admin;
  if (category == "dangerous") return is_admin || has(kDangerous | kComputesKeys);
  // A script's own commands are checked. ATOLL.CONFLICTS counts as a read, and checks its writes itself.
  const bool is_on_keys = !command->keys.empty() || has(kWalksDatabase | kAllKeys);
  if (category == "write") return has(kWrite) && is_on_keys && !has(kScript);
  if (category == "read") return has(is_on_keys ? kReadOnly : kWrite) && !has(kScript);
  return is_of_family(*command, category) && !(sub == &kHelp && category == "pubsub");
}

Action action_of(const Command& command, std::span<const BytesView> words) {
  const bool has_sub = !command.subcommands.empty() && words.size() > 1;
  return {&command, has_sub ? find_subcommand(command, words[1]) : nullptr};
}

std::vector<Action> actions_named(BytesView name) {
  std::vector<Action> actions;
  const auto add = [&](Action action) {
    if (rule_covers(name, action)) actions.push_back(action);
  };
  const Command* only = find_command(name.substr(0, name.find('|')));
  for (const Command& command : only != nullptr ? std::span(only, 1) : all_commands()) {
    if (command.subcommands.empty() || takes(command.arity, 1)) add({&command});
    for (const Subcommand& sub : command.subcommands) add({&command, &sub});
    if (!command.subcommands.empty()) add({&command, &kHelp});
  }
  return actions;
}

std::vector<BytesView> rules_in(BytesView list) {
  std::vector<BytesView> rules;
  while (!list.empty())
    if (const BytesView rule = take_until(list, ' '); !rule.empty()) rules.push_back(rule);
  return rules;
}

bool rules_name(BytesView lists, const ServerAction& action) {
  const BytesView command = action.name.substr(0, action.name.find('|'));
  while (!lists.empty())
    for (const BytesView rule : rules_in(take_until(lists, '\n')))
      if (rule.starts_with('+') &&
          (rule.substr(1) == action.name || (rule.substr(1) == command && !action.disturbs)))
        return true;
  return false;
}

bool rules_allow(BytesView lists, Action action) {
  while (!lists.empty())
    if (!list_allows(take_until(lists, '\n'), action)) return false;
  return true;
}

bool rules_allow_all(BytesView lists, BytesView name) {
  return std::ranges::all_of(actions_named(name), [&](Action one) { return rules_allow(lists, one); });
}

bool rules_allow_any(BytesView lists, BytesView name) {
  if (lists == kEveryCommand || lists == kNoCommand) return lists == kEveryCommand;
  return std::ranges::any_of(actions_named(name), [&](Action one) { return rules_allow(lists, one); });
}

std::vector<bool> wholly_allowed_commands(BytesView lists) {
  std::vector<bool> allowed(all_commands().size(), true);
  for (const Action action : actions_named("@all"))
    if (!rules_allow(lists, action)) allowed[action.command->number] = false;
  return allowed;
}

bool is_known_command_rule(BytesView rule) {
  if (rule.find_first_of("+-") != 0 || !is_client_name(rule)) return false;
  const Bytes name = lower(rule.substr(1, rule.find('|') - 1));
  if (name.starts_with('@')) return name == "@all" || std::ranges::count(kAclCategories, name.substr(1)) > 0;
  return find_command(name) != nullptr || (!name.empty() && why_not_offered(name) != nullptr);
}

std::string add_command_rule(std::string& list, BytesView rule) {
  if (!is_known_command_rule(rule)) return "+ or - and the name of a command or category";
  const BytesView name = rule.substr(1), first = name.substr(0, name.find('|'));
  const bool allows = rule.starts_with('+');
  if (allows && find_command(first) != nullptr && rules_allow_all(list, first)) return "";
  if (name != first && !names_subcommand(name))
    return "a rule without a first argument, or a known subcommand: Atoll cannot confine a command to one "
           "database, script or channel, so use patterns of keys (~) and channels (&)";
  // A denial stays even directly after -@all, because allow_keyless_commands() has to respect it.
  if (allows && list == kEveryCommand) return "";
  std::string next;
  for (BytesView rest = list; !rest.empty() && name != "@all";) {
    const BytesView earlier = take_until(rest, ' ');
    if (earlier.substr(1) != name && earlier.substr(1, earlier.find('|') - 1) != name)
      next.append(earlier).push_back(' ');
  }
  if (next.size() + rule.size() > region::kCommandRulesBytesMax)
    return "at most " + std::to_string(region::kCommandRulesBytesMax) + " bytes of rules on commands";
  list = allows && next == "+@all " ? kEveryCommand : next.append(rule);
  return "";
}

// add_command_rule() drops a rule that allows nothing new, but such a rule may still grant a server action.
Result<std::string> parse_command_rules(BytesView text) {
  const Bytes given = lower(text);
  std::string list;
  while (!text.empty()) {
    const Bytes rule = lower(take_until(text, ' '));
    if (rule.empty()) continue;
    if (list.empty() && rule != kEveryCommand && rule != kNoCommand) break;
    if (const std::string expected = add_command_rule(list, rule); !expected.empty())
      return {Errc::invalid, "instead of \"" + printable(rule) + "\", " + expected};
  }
  if (list.empty())
    return {Errc::invalid, "rules that begin with +@all or -@all, such as \"+@all -@dangerous +info\""};
  const size_t size = list.size();
  for (const ServerAction& action : kServerActions)
    if (rules_name(given, action) && !rules_name(list, action) && rules_allow_all(list, action.name) &&
        list.size() + action.name.size() + 2 <= region::kCommandRulesBytesMax)
      list.append(" +").append(action.name);
  // A second pass gives the added rules the order that every later pass keeps.
  if (list.size() != size && list != given) return parse_command_rules(list);
  return list == kEveryCommand ? std::string() : list;
}

std::string as_one_list(BytesView lists) {
  if (lists.empty()) return kEveryCommand;
  std::string joined(take_until(lists, '\n'));
  while (!lists.empty()) {
    const BytesView other = take_until(lists, '\n');
    // The denied categories are kept where possible, because they also cover the commands of later versions.
    for (BytesView rest = other; !rest.empty();)
      if (const BytesView rule = take_until(rest, ' ');
          rule.starts_with("-@") && !rules_allow_any(other, rule.substr(1)))
        add_command_rule(joined, rule);
    for (const Action action : actions_named("@all"))
      if (list_allows(joined, action) && !list_allows(other, action)) joined += " -" + action.name();
  }
  return joined;
}

}  // namespace atolldb::resp
