#include "region/resp/commands/acl_rules.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <optional>
#include <set>
#include <utility>

#include "crdt/base/printable.h"
#include "region/request/versioned.h"
#include "region/resp/dispatch/command_rules.h"
#include "region/resp/dispatch/commands.h"
#include "region/resp/dispatch/rights.h"
#include "region/resp/dispatch/subcommands.h"

namespace atolldb::resp {
namespace {

using region::ChannelRights, region::KeyPattern, region::kNoSecret, region::kPasswordSecret, region::User;

bool is_among(std::string_view rule, std::initializer_list<std::string_view> rules) {
  return std::ranges::count(rules, rule) > 0;
}

bool confines_to_databases(std::string_view rule) {
  return rule == "resetdbs" ||
         (rule.starts_with("db=") && rule.find_first_not_of("0123456789,", 3) == std::string_view::npos);
}

// Returns nothing unless the glob pattern is a name, or a prefix followed by one star.
std::optional<KeyPattern> simple_pattern(std::string_view glob) {
  const bool is_prefix = glob.ends_with('*');
  if (is_prefix) glob.remove_suffix(1);
  if (glob.find_first_of("*?[\\") != std::string_view::npos) return std::nullopt;
  return KeyPattern{Bytes(glob), is_prefix};
}

std::string take_channels(AclRules& rules, std::string_view rule) {
  if (const auto pattern = simple_pattern(rule.substr(1)))
    rules.channels.push_back({*pattern, true, true});
  else
    rules.other_channels += (rules.other_channels.empty() ? "" : " ") + printable(rule);
  return "";
}

// Applies a key pattern rule. Returns "" on success, and otherwise a description of what was expected.
std::string take_pattern(AclRules& rules, std::string_view rule) {
  AclPattern pattern{{}, true, true};
  if (rule.starts_with('%')) {
    const size_t tilde = std::min(rule.find('~'), rule.size());
    const std::string rights = lower(rule.substr(1, tilde - 1));
    pattern.read = rights.find('r') != std::string::npos;
    pattern.write = rights.find('w') != std::string::npos;
    if (tilde == rule.size() || rights.empty() || rights.find_first_not_of("rw") != std::string::npos)
      return "%R~, %W~ or %RW~ and a pattern";
    rule.remove_prefix(tilde);
  }
  const auto keys = simple_pattern(rule.substr(1));
  if (!keys) return "a key, or a key prefix followed by one star";
  pattern.keys = *keys;
  rules.patterns.push_back(std::move(pattern));
  return "";
}

std::string take_secret(AclRules& rules, std::string_view rule, const PasswordHash& hash) {
  std::string secret;
  if (rule.starts_with('>') || rule.starts_with('<'))
    secret = hash(rule.substr(1));
  else if (rule.size() == 65 && rule.find_first_not_of("0123456789abcdef", 1) == std::string_view::npos)
    secret = "password:" + std::string(rule.substr(1));
  else
    return "# and 64 lower-case hexadecimal digits";
  if (rule.starts_with('<') || rule.starts_with('!'))
    return std::erase(rules.secrets, secret) > 0 ? "" : "the removal of a password that the user has";
  if (std::ranges::count(rules.secrets, secret) == 0) rules.secrets.push_back(std::move(secret));
  rules.no_password = false;
  return "";
}

constexpr uint8_t kAclRulesVersion = 1;
constexpr size_t kAclRulesMax = 4096;
constexpr const char* kGrantsMonitor = "+monitor";
constexpr const char* kDeniesMonitor = "-monitor";

// Returns the commands that need the right kPublishes or kSubscribes, beginning with the plain one.
std::vector<std::string> commands_needing(Command::Flag right) {
  std::vector<std::string> names;
  for (const Command& command : all_commands())
    if (command.has(right) && !unsubscribes(command))
      names.emplace(command.has(kMatches | kOnShards) ? names.end() : names.begin(), command.name);
  return names;
}

std::string rules_granting(Command::Flag right) {
  std::string rules;
  for (const std::string& name : commands_needing(right)) rules += (rules.empty() ? "+" : " +") + name;
  return rules;
}

bool allows_any_needing(BytesView list, Command::Flag right) {
  return std::ranges::any_of(all_commands(), [&](const Command& command) {
    return command.has(right) && !unsubscribes(command) && rules_allow(list, {&command});
  });
}

// Returns the categories and commands for which the user lacks the kind of right.
std::vector<std::string> names_without_right(const AclRules& rules) {
  std::vector<std::string> names;
  if (!rules.read) names.emplace_back("@read");
  if (!rules.write) names.emplace_back("@write");
  if (!rules.publish && !rules.subscribe) names.emplace_back("@pubsub");
  if (!rules.publish) std::ranges::copy(commands_needing(kPublishes), std::back_inserter(names));
  if (!rules.subscribe) std::ranges::copy(commands_needing(kSubscribes), std::back_inserter(names));
  return names;
}

// These denials make sure that an unrelated rule grants nothing.
void deny_missing_rights(AclRules& rules) {
  for (const std::string& name : names_without_right(rules))
    if (name == "@pubsub" ? allows_any_needing(rules.commands, kPublishes)
                          : rules_allow_any(rules.commands, name))
      rules.commands += " -" + name;
}

// Version 0.5 accepts denials that revoke permissions, name no offered command, or leave whole pub/sub
// rights.
bool is_deniable_at_older_nodes(BytesView name, BytesView list) {
  const auto is_whole = [list](Command::Flag right) {
    return !allows_any_needing(list, right) ||
           std::ranges::all_of(commands_needing(right),
                               [list](BytesView one) { return rules_allow_all(list, one); });
  };
  const Command* command = find_command(name);
  if (name == "@pubsub" ||
      (command != nullptr && command->has(kPublishes | kSubscribes) && !unsubscribes(*command)))
    return is_whole(kPublishes) && is_whole(kSubscribes);
  return name == "@admin" || name == "acl" || name == "module" || actions_named(name).empty();
}

// Rules that pass this test need not be stored, so nodes and programs of version 0.5 can read their user.
bool denies_only_missing_rights(const AclRules& rules, bool is_upgraded) {
  const std::vector<std::string> missing = names_without_right(rules);
  return std::ranges::all_of(rules_in(rules.commands), [&](BytesView rule) {
    return rule.starts_with('+') || rule == kDeniesMonitor ||
           std::ranges::count(missing, rule.substr(1)) > 0 ||
           (!is_upgraded && is_deniable_at_older_nodes(rule.substr(1), rules.commands));
  });
}

// The lack of a right enforces only these three denials completely. For example, PUBSUB needs no right.
bool has_further_denial(BytesView list) {
  return std::ranges::any_of(rules_in(list), [](BytesView rule) {
    return rule.starts_with('-') && !is_among(rule, {kNoCommand, "-@read", "-@write"});
  });
}

// Describes a user who has no rules on commands.
std::string rules_for_rights(const AclRules& rules) {
  if (rules.all && rules.publish && rules.subscribe) return kEveryCommand;
  std::string list = kNoCommand;
  if (rules.read) list += " +@read";
  if (rules.write) list += " +@write";
  if (rules.publish && rules.subscribe) return list + " +@pubsub";
  if (rules.publish || rules.subscribe)
    list += " " + rules_granting(rules.publish ? kPublishes : kSubscribes);
  return list;
}

bool has_acl_rule(BytesView list, BytesView rule) { return std::ranges::count(rules_in(list), rule) > 0; }

std::set<Bytes> globs_of(const std::vector<KeyPattern>& patterns) {
  std::set<Bytes> globs;
  for (const KeyPattern& pattern : patterns) globs.insert(glob_of(pattern));
  return globs;
}

auto key_and_channel_rights(const User& user) {
  const ChannelRights channels = user.channel_rights();
  return std::array{globs_of(user.write), globs_of(user.read), globs_of(channels.publish),
                    globs_of(channels.subscribe)};
}

User translated(const AclRules& rules) {
  std::vector<std::string> remarks;
  return user_of_acl(rules, remarks);
}

// Joins the rules that name the same pattern.
void join_repeated(std::vector<AclPattern>& patterns) {
  std::map<Bytes, size_t> places;
  for (const AclPattern& pattern : std::exchange(patterns, {})) {
    const auto [at, is_new] = places.try_emplace(glob_of(pattern.keys), patterns.size());
    if (is_new) patterns.push_back(pattern);
    patterns[at->second].read |= pattern.read;
    patterns[at->second].write |= pattern.write;
  }
}

std::string monitor_rule_of(const User& user) {
  if (user.redis_rules.empty() || !user.commands.empty()) return "";
  const auto kept = region::decode_versioned<AclRules>(kAclRulesVersion, user.redis_rules, "ACL rules");
  return kept ? kept->monitor_rule : "";
}

std::vector<std::string> server_actions_of(const User& user) {
  if (user.redis_rules.empty()) return {};
  auto kept = region::decode_versioned<AclRules>(kAclRulesVersion, user.redis_rules, "ACL rules");
  return kept ? std::move(kept->server_actions) : std::vector<std::string>();
}

// Grants or revokes the server actions that a rule such as "+slowlog" or "-@admin" covers.
void take_server_actions(AclRules& rules, BytesView rule) {
  std::set<std::string> granted(rules.server_actions.begin(), rules.server_actions.end());
  for (const ServerAction& action : kServerActions) {
    if (!rules_allow_all("+" + Bytes(rule.substr(1)), action.name)) continue;
    if (rule.starts_with('+'))
      granted.emplace(action.name);
    else
      granted.erase(Bytes(action.name));
  }
  rules.server_actions.assign(granted.begin(), granted.end());
}

std::string take_command_rule(AclRules& rules, BytesView rule) {
  std::string expected = add_command_rule(rules.commands, rule);
  if (expected.empty()) take_server_actions(rules, rule);
  return expected;
}

// The remembered rules count only while they give exactly the user's rights, so they undo no revocation.
AclRules permissions_of(const User& user) {
  auto kept = region::decode_versioned<AclRules>(kAclRulesVersion, user.redis_rules, "ACL rules");
  if (kept && key_and_channel_rights(translated(*kept)) == key_and_channel_rights(user))
    return *std::move(kept);
  AclRules rules;
  const ChannelRights channels = user.channel_rights();
  for (const KeyPattern& keys : user.write) rules.patterns.push_back({keys, true, true});
  for (const KeyPattern& keys : user.read) rules.patterns.push_back({keys, true, false});
  if (!user.commands.empty()) {
    rules.commands = user.commands;
    derive_rights(rules);
  }
  rules.read |= !rules.patterns.empty();
  rules.write |= !user.write.empty();
  rules.publish |= !channels.publish.empty();
  rules.subscribe |= !channels.subscribe.empty();
  for (const KeyPattern& names : channels.publish) rules.channels.push_back({names, !rules.subscribe, true});
  for (const KeyPattern& names : channels.subscribe) rules.channels.push_back({names, true, !rules.publish});
  join_repeated(rules.channels);
  return rules;
}

AclRules acl_rules_of(const User& user) {
  AclRules rules = permissions_of(user);
  rules.name = user.name;
  rules.commands = user.commands.empty() ? rules_for_rights(rules) : as_one_list(user.commands);
  if (!user.commands.empty()) deny_missing_rights(rules);
  rules.monitor_rule = monitor_rule_of(user);
  if (rules.monitor_rule == (rules.commands == kEveryCommand ? kDeniesMonitor : kGrantsMonitor))
    rules.commands += " " + rules.monitor_rule;
  rules.server_actions = server_actions_of(user);
  rules.on = !user.disabled;
  rules.secrets = user.secrets;
  rules.no_password = std::erase(rules.secrets, kNoSecret) > 0;
  return rules;
}

// Applies a rule to the entries of `may`. Returns "", or else what was expected.
std::string take_administration(User& user, std::string_view rule) {
  if (rule == "+acl") user.manages_users = true;
  if (rule == "-acl") user.manages_users = user.backs_up_users = false;
  if (is_among(rule, {"-@admin", "-@all", "nocommands", "reset"}))
    for (const region::UserRight& right : region::kUserRights) user.*right.member = false;
  const bool names_action = rule.starts_with("+acl|") && rule != "+acl|log";
  const Subcommand* action = names_action ? find_subcommand(acl_commands().front(), rule.substr(5)) : nullptr;
  if (rule == "+@admin" || (names_action && (action == nullptr || (action->flags & kEveryUser) == 0)))
    return "+acl, which allows managing users; `atoll access add --may` grants the other permissions";
  return "";
}

// Returns why the rules would mean something else in Atoll than in Redis, or "".
std::string why_inexact(const AclRules& rules) {
  if (!rules.other_channels.empty())
    return "found \"" + rules.other_channels +
           "\", expected a channel, or a channel prefix followed by one star";
  if (rules.no_password && rules.name != region::kDefaultUser)
    return R"(found "nopass", expected a password: only the user "default" may be without)";
  for (const AclPattern& pattern : rules.patterns) {
    const auto is_read_by = [&](const AclPattern& other) {
      return other.read && (other.keys == pattern.keys ||
                            (other.keys.all_that_begin_so && other.keys.matches(pattern.keys.text)));
    };
    if (pattern.write && rules.write && !pattern.read && std::ranges::none_of(rules.patterns, is_read_by))
      return "found the right to write \"" + printable(glob_of(pattern.keys)) +
             "\" without the right to read it, expected both: a user may read whatever it may write";
  }
  return "";
}

void append_rule(std::string& rules, std::string_view rule) {
  if (!rule.empty()) rules.append(rules.empty() ? "" : " ").append(rule);
}

std::string redis_glob_of(const KeyPattern& pattern) {
  std::string glob;
  for (const char c : pattern.text) glob.append(c == '?' || c == '[' || c == '\\' ? 1 : 0, '\\').push_back(c);
  return pattern.all_that_begin_so ? glob + "*" : glob;
}

// The rule +acl stands for the permission `users`, which +@all does not include.
std::string command_rules_of(const AclRules& rules, const User& user) {
  std::string out = rules.commands;
  constexpr std::string_view kRule = " +acl";
  if (user.commands.empty()) {
    if (user.manages_users) out.append(kRule);
    for (const std::string& name : rules.server_actions)
      if (!rules_allow_all(out, name)) out.append(" +").append(name);
    return out;
  }
  const size_t at = (out + " ").find(" +acl ");
  if (at != std::string::npos) return user.manages_users ? out : out.erase(at, kRule.size());
  return user.manages_users && out.starts_with(kEveryCommand)
             ? out.insert(BytesView(kEveryCommand).size(), kRule)
             : out;
}

// A rule for an unknown subcommand, such as one that only Valkey has, has no effect.
bool grants_unknown_subcommand(BytesView rule) {
  if (!rule.starts_with('+')) return false;
  const Command* command = find_command(rule.substr(1, rule.find('|') - 1));
  return command != nullptr && !command->subcommands.empty() && actions_named(rule.substr(1)).empty();
}

// Completes changed rules on commands, and returns the value for User::commands.
std::string settle_commands(AclRules& rules, bool keeps_keyless, bool is_upgraded) {
  const std::string given = rules.commands;
  if (keeps_keyless || !is_upgraded) allow_keyless_commands(rules);
  const bool was_denied = std::exchange(rules.monitor_rule, {}) == kDeniesMonitor;
  if ((is_upgraded && has_further_denial(given)) || !denies_only_missing_rights(rules, is_upgraded))
    return rules.commands;
  // An older node forgets User::redis_rules that have this member, so only an express denial sets it early.
  if (rules_allow_all(given, "monitor")) {
    if (is_upgraded && has_acl_rule(given, kGrantsMonitor)) rules.monitor_rule = kGrantsMonitor;
  } else if (is_upgraded || was_denied || has_acl_rule(given, kDeniesMonitor) ||
             has_acl_rule(given, "-@admin")) {
    rules.monitor_rule = kDeniesMonitor;
  }
  return "";
}

}  // namespace

bool may_run_on_server(const region::Access& access, region::Who who, BytesView name) {
  const auto* action = std::ranges::find(kServerActions, name, &ServerAction::name);
  ensure(action != kServerActions.end(), "the name is that of a server action");
  if (access.may(who, action->need)) return true;
  const User* user = access.user_of(who);
  return user != nullptr && rules_allow_all(user->commands, name) &&
         (rules_name(user->commands, *action) || std::ranges::count(server_actions_of(*user), name) > 0);
}

std::vector<std::string> granted_server_actions(const User& user) {
  std::vector<std::string> names = server_actions_of(user);
  std::erase_if(names, [&](const std::string& name) { return !rules_allow_all(user.commands, name); });
  return names;
}

void set_server_actions(User& user, std::vector<std::string> names) {
  if (names == server_actions_of(user)) return;
  AclRules rules = permissions_of(user);
  rules.monitor_rule = monitor_rule_of(user);
  rules.server_actions = std::move(names);
  user.redis_rules = region::encode_versioned(kAclRulesVersion, rules);
}

bool name_server_actions(User& user) {
  const std::vector<std::string> names = server_actions_of(user);
  user.redis_rules.clear();
  if (names.empty()) return true;
  if (user.commands.empty() && names.size() == kServerActions.size()) return false;
  std::string text = as_one_list(user.commands);
  for (const std::string& name : names) text.append(" +").append(name);
  const Result<std::string> list = parse_command_rules(text);
  if (list) user.commands = *list;
  return static_cast<bool>(list);
}

bool may_monitor(const region::Access& access, region::Who who) {
  if (!access.may(who, region::Need::all_read) || !may_select(access, who)) return false;
  const User* user = access.user_of(who);
  return user == nullptr ||
         (rules_allow_all(user->commands, "monitor") && monitor_rule_of(*user) != kDeniesMonitor);
}

std::string take_acl_rule(AclRules& rules, std::string_view word, const PasswordHash& hash) {
  if (word.starts_with('~') || word.starts_with('%')) return take_pattern(rules, word);
  if (word.find_first_of("><#!") == 0) return take_secret(rules, word, hash);
  if (word.starts_with('&')) return take_channels(rules, word);
  const std::string rule = lower(word);
  if (rule == "clearselectors")
    std::erase_if(rules.channels, [](const AclPattern& pattern) { return pattern.read != pattern.write; });
  // Atoll has no selectors, always validates the payload of RESTORE, and has one set of rights for all
  // databases.
  if (is_among(rule, {"alldbs", "sanitize-payload", "skip-sanitize-payload", "clearselectors"})) return "";
  if (confines_to_databases(rule))
    return "alldbs: Atoll cannot confine a user to some databases, so use patterns of keys (~)";
  if (rule == "on" || rule == "off")
    rules.on = rule == "on";
  else if (rule == "nopass")
    rules.no_password = true, rules.secrets.clear();
  else if (rule == "resetpass")
    rules.no_password = false, rules.secrets.clear();
  else if (rule == "allkeys")
    return take_pattern(rules, "~*");
  else if (rule == "resetkeys")
    rules.patterns.clear();
  else if (rule == "allchannels")
    return take_channels(rules, "&*");
  else if (rule == "resetchannels")
    rules.channels.clear(), rules.other_channels.clear();
  else if (rule == "reset")
    rules = AclRules{rules.name};
  else if (rule == "allcommands" || rule == "nocommands")
    return take_command_rule(rules, rule == "allcommands" ? kEveryCommand : kNoCommand);
  else if (rule.starts_with('+') || rule.starts_with('-'))
    return grants_unknown_subcommand(rule) ? "" : take_command_rule(rules, rule);
  else
    return "a rule of Redis' ACL files that has a counterpart here";
  return "";
}

void derive_rights(AclRules& rules) {
  rules.write = rules_allow_any(rules.commands, "@write");
  rules.read = rules.write || rules_allow_any(rules.commands, "@read");
  rules.all = rules.write && rules.commands.starts_with(kEveryCommand);
  rules.publish = allows_any_needing(rules.commands, kPublishes);
  rules.subscribe = allows_any_needing(rules.commands, kSubscribes);
}

bool grants_whole_rights(const AclRules& rules) {
  if (!rules.commands.starts_with(kNoCommand)) return false;
  if (rules.read) return has_acl_rule(rules.commands, "+@read") || has_acl_rule(rules.commands, "+@write");
  return rules.publish || rules.subscribe || has_acl_rule(rules.commands, "+acl");
}

void allow_keyless_commands(AclRules& rules) {
  if (!rules.commands.starts_with(kNoCommand)) return;
  const BytesView given = BytesView(rules.commands).substr(BytesView(kNoCommand).size());
  std::string list = kEveryCommand;
  const auto deny = [&](const std::string& name) {
    if (!rules_allow_all(rules.commands, name) && rules_allow_any(list, name) &&
        !has_acl_rule(given, "+" + name) && !has_acl_rule(given, "-" + name))
      list += " -" + name;
  };
  deny("@read");
  deny("@write");
  if (!rules.publish && !rules.subscribe) deny("@pubsub");
  for (const Command::Flag right : {kPublishes, kSubscribes})
    std::ranges::for_each(commands_needing(right), deny);
  if (rules_allow_all(Bytes(kEveryCommand).append(given), "monitor")) deny("monitor");
  for (const BytesView rule : rules_in(given))
    if (rule.starts_with('-') || !rules_allow_all(list, rule.substr(1))) append_rule(list, rule);
  rules.commands = std::move(list);
}

std::string shown_acl_rule(std::string_view rule, size_t number) {
  const bool is_harmless = rule.find_first_of("+-~%&(") == 0 || confines_to_databases(lower(rule));
  return is_harmless ? "\"" + printable(rule) + "\"" : "another rule at place " + std::to_string(number);
}

User user_of_acl(const AclRules& rules, std::vector<std::string>& remarks) {
  User user;
  user.name = rules.name;
  user.secrets = rules.secrets;
  if (rules.no_password) user.secrets = {kNoSecret};
  const bool reads_all =
      rules.read && std::ranges::count(rules.patterns, KeyPattern{{}, true}, &AclPattern::keys) > 0;
  if (!denies_only_missing_rights(rules, true) ||
      (reads_all && has_acl_rule(rules.commands, kDeniesMonitor)) ||
      (rules.all && has_further_denial(rules.commands)))
    user.commands = rules.commands;
  bool reads_more = false;
  for (const AclPattern& pattern : rules.patterns) {
    const bool read = pattern.read && rules.read, write = pattern.write && rules.write;
    if (write)
      user.write.push_back(pattern.keys);
    else if (read)
      user.read.push_back(pattern.keys);
    reads_more |= write && !read;
  }
  ChannelRights channels;
  for (const AclPattern& pattern : rules.channels) {
    if (rules.publish && pattern.write) channels.publish.push_back(pattern.keys);
    if (rules.subscribe && pattern.read) channels.subscribe.push_back(pattern.keys);
  }
  if (channels != user.channel_rights()) user.channels = channels;
  if (!rules.other_channels.empty())
    remarks.push_back(user.name + ": " + rules.other_channels +
                      " was left out, because a pattern of channels may have only one star, at its end");
  if (reads_more) remarks.push_back(user.name + ": may read what it may write, unlike in Redis");
  if (user.write.empty() && user.read.empty() && channels == ChannelRights())
    remarks.push_back(user.name + ": may authenticate, but has permission for no key");
  if (user.secrets.empty())
    remarks.push_back(user.name +
                      ": has no password, so nobody can authenticate; `atoll access add` makes one");
  return user;
}

Result<User> with_acl_rules(User user, std::span<const BytesView> words, const PasswordHash& hash,
                            bool is_upgraded) {
  if (words.size() > kAclRulesMax)
    return {Errc::invalid, "found more than " + std::to_string(kAclRulesMax) + " rules"};
  const AclRules before = acl_rules_of(user);
  AclRules rules = before;
  for (size_t i = 0; i < words.size(); ++i) {
    std::string expected = take_acl_rule(rules, words[i], hash);
    if (expected.empty()) expected = take_administration(user, lower(words[i]));
    if (!expected.empty())
      return {Errc::invalid, "found " + shown_acl_rule(words[i], i + 1) + ", expected " + expected};
  }
  // A user without rules on commands gets none from a change of passwords or patterns.
  const bool resets = std::ranges::any_of(words, [](BytesView word) {
    return is_among(lower(word), {"reset", "nocommands", kNoCommand});
  });
  const bool changes_commands =
      resets || rules.commands != before.commands ||
      std::ranges::any_of(words, [](BytesView word) { return word.starts_with('-'); });
  if (changes_commands) {
    derive_rights(rules);
    // Stored rules that already grant a right stay exact, as in "-@all +get".
    const bool begins_whole_rights =
        grants_whole_rights(rules) && (resets || !(before.read || grants_whole_rights(before)));
    user.commands =
        settle_commands(rules, begins_whole_rights || (user.commands.empty() && !resets), is_upgraded);
  }
  // Version 0.5 would forget User::redis_rules that have these.
  if (!is_upgraded)
    std::erase_if(rules.server_actions, [&](const std::string& name) {
      return std::ranges::count(before.server_actions, name) == 0;
    });
  join_repeated(rules.patterns);
  join_repeated(rules.channels);
  if (std::string why = why_inexact(rules); !why.empty()) return {Errc::invalid, std::move(why)};
  const User wanted = translated(rules);
  user.disabled = !rules.on;
  user.secrets = rules.secrets;
  if (rules.no_password) user.secrets.emplace_back(kNoSecret);
  user.write = wanted.write;
  user.read = wanted.read;
  if (key_and_channel_rights(user) != key_and_channel_rights(wanted)) user.channels = wanted.channel_rights();
  user.redis_rules.clear();
  if (Bytes kept = region::encode_versioned(kAclRulesVersion, rules);
      kept != region::encode_versioned(kAclRulesVersion, permissions_of(user)))
    user.redis_rules = std::move(kept);
  return user;
}

AclDescription describe_as_acl(const User& user) {
  const AclRules rules = acl_rules_of(user);
  AclDescription out;
  out.flags.emplace_back(rules.on ? "on" : "off");
  if (rules.no_password) out.flags.emplace_back("nopass");
  for (const std::string& secret : rules.secrets)
    if (secret.starts_with(kPasswordSecret)) out.passwords.push_back(secret.substr(kPasswordSecret.size()));
  out.root.commands = command_rules_of(rules, user);
  for (const AclPattern& pattern : rules.patterns)
    append_rule(out.root.keys, (!pattern.write ? "%R~"
                                : pattern.read ? "~"
                                               : "%W~") +
                                   redis_glob_of(pattern.keys));
  for (const AclPattern& pattern : rules.channels) {
    const std::string rule = "&" + redis_glob_of(pattern.keys);
    if (pattern.read && pattern.write)
      append_rule(out.root.channels, rule);
    else if (pattern.read ? rules.subscribe : rules.publish)
      out.selectors.push_back({"-@all " + rules_granting(pattern.read ? kSubscribes : kPublishes), "", rule});
  }
  return out;
}

std::string acl_line_of(const User& user) {
  const auto text_of = [](const AclDescription::Selector& selector) {
    std::string text = selector.keys;
    if (selector.channels != "&*") append_rule(text, "resetchannels");
    append_rule(text, selector.channels);
    append_rule(text, selector.commands);
    return text;
  };
  const AclDescription described = describe_as_acl(user);
  std::string line = "user " + user.name;
  for (const std::string& flag : described.flags) append_rule(line, flag);
  for (const std::string& password : described.passwords) append_rule(line, "#" + password);
  append_rule(line, text_of(described.root));
  for (const auto& selector : described.selectors) append_rule(line, "(" + text_of(selector) + ")");
  return line;
}

}  // namespace atolldb::resp
