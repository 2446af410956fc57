#include "region/services/users/acl_rules.h"

#include <algorithm>
#include <array>
#include <optional>

#include "crdt/base/printable.h"
#include "topology/wording.h"

namespace atolldb::region {
namespace {

// These rules change nothing in Atoll, which has no selectors, always validates the payload of RESTORE, and
// gives a user the same rights in all databases.
bool has_no_effect(std::string_view rule) {
  constexpr std::array<std::string_view, 4> kSuch{"alldbs", "sanitize-payload", "skip-sanitize-payload",
                                                  "clearselectors"};
  return std::ranges::count(kSuch, rule) > 0;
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
    const std::string rights = lowercase(rule.substr(1, tilde - 1));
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

void set_commands(AclRules& rules, bool read, bool write, bool all) {
  rules.read = read, rules.write = write, rules.all = all;
  rules.publish = rules.subscribe = rules.selects = all;
  rules.narrow = {};
  rules.withheld.clear();
}

// Returns whether `rule`, after its + or -, names one of `names`. A subcommand counts as its command.
template <size_t kCount>
bool names_one_of(std::string_view rule, const std::array<std::string_view, kCount>& names) {
  return std::ranges::count(names, rule.substr(1, rule.find('|') - 1)) > 0;
}

// Applies a rule that allows or forbids a command or category. Returns "", or else what was expected.
std::string take_commands(AclRules& rules, std::string_view word, std::string_view rule) {
  // Every authenticated user may run these commands. Scripts and transactions need the rights to their keys.
  constexpr std::array<std::string_view, 22> kForEveryUser{
      "@connection", "@transaction", "@scripting", "ping",    "echo",    "auth",  "hello", "quit",
      "reset",       "select",       "client",     "command", "info",    "time",  "multi", "exec",
      "discard",     "watch",        "unwatch",    "eval",    "evalsha", "script"};
  // Atoll offers none of these commands, or only their subcommands that change nothing.
  constexpr std::array<std::string_view, 19> kForNoUser{
      "@admin",   "acl",      "bgrewriteaof", "bgsave",  "cluster", "config", "debug",
      "failover", "latency",  "migrate",      "module",  "monitor", "psync",  "replicaof",
      "save",     "shutdown", "slaveof",      "slowlog", "sync"};
  constexpr std::array<std::string_view, 4> kByKeys{"@dangerous", "flushall", "flushdb", "keys"};
  constexpr std::array<std::string_view, 3> kPublishing{"@pubsub", "publish", "spublish"};
  constexpr std::array<std::string_view, 4> kSubscribing{"@pubsub", "subscribe", "psubscribe", "ssubscribe"};
  constexpr std::array<std::string_view, 4> kBesideSubscribing{"unsubscribe", "punsubscribe", "sunsubscribe",
                                                               "pubsub"};
  // These commands have no subcommands. A word behind one of them confines the user to one first argument.
  constexpr std::array<std::string_view, 3> kConfinable{"select", "eval", "evalsha"};
  const bool allows = rule.starts_with('+');
  const bool is_pubsub = names_one_of(rule, kPublishing) || names_one_of(rule, kSubscribing);
  const bool is_granted = is_pubsub ? (names_one_of(rule, kPublishing) ? rules.publish : rules.subscribe)
                                    : rules.all || (rules.selects && rule.starts_with("+select"));
  if (rule == "+select" || rule == "+@connection") rules.selects = true;
  if (rule.find('|') != std::string_view::npos && !(allows && is_granted) &&
      (is_pubsub || rule[1] == '@' || names_one_of(rule, kConfinable)))
    return "a rule without a first argument: Atoll cannot confine a command to one database, script or "
           "channel, so use patterns of keys (~) and channels (&)";
  if (is_pubsub) {
    if (names_one_of(rule, kPublishing)) rules.publish = allows;
    if (names_one_of(rule, kSubscribing)) rules.subscribe = allows;
  } else if (rule.substr(1) == "@read" || rule.substr(1) == "@write") {
    (rule.substr(1) == "@read" ? rules.read : rules.write) = allows;
    rules.all = rules.all && allows;
  } else if (names_one_of(rule, kForNoUser) ||
             (allows && (names_one_of(rule, kForEveryUser) || names_one_of(rule, kBesideSubscribing)))) {
    return "";
  } else if (allows) {
    if (rules.narrow.empty()) rules.narrow = word;
  } else if (names_one_of(rule, kByKeys)) {
    rules.withheld += (rules.withheld.empty() ? "" : " ") + printable(rule);
  } else {
    return kRightsAreToKeys;
  }
  return "";
}

}  // namespace

std::string take_acl_rule(AclRules& rules, std::string_view word, const PasswordHash& hash) {
  if (word.starts_with('~') || word.starts_with('%')) return take_pattern(rules, word);
  if (word.find_first_of("><#!") == 0) return take_secret(rules, word, hash);
  if (word.starts_with('&')) return take_channels(rules, word);
  const std::string rule = lowercase(word);
  if (rule == "clearselectors")
    std::erase_if(rules.channels, [](const AclPattern& pattern) { return pattern.read != pattern.write; });
  if (has_no_effect(rule)) return "";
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
  else if (rule == "+@all" || rule == "allcommands")
    set_commands(rules, true, true, true);
  else if (rule == "-@all" || rule == "nocommands")
    set_commands(rules, false, false, false);
  else if (rule.starts_with('+') || rule.starts_with('-'))
    return take_commands(rules, word, rule);
  else
    return "a rule of Redis' ACL files that has a counterpart here";
  return "";
}

std::string shown_acl_rule(std::string_view rule, size_t number) {
  const bool is_harmless = rule.find_first_of("+-~%&(") == 0 || confines_to_databases(lowercase(rule));
  return is_harmless ? "\"" + printable(rule) + "\"" : "another rule at place " + std::to_string(number);
}

User user_of_acl(const AclRules& rules, std::vector<std::string>& remarks) {
  User user;
  user.name = rules.name;
  user.secrets = rules.secrets;
  if (rules.no_password) user.secrets = {kNoSecret};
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
  const auto is_every_key = [](const KeyPattern& keys) {
    return keys.all_that_begin_so && keys.text.empty();
  };
  if (!rules.withheld.empty())
    remarks.push_back(user.name + ": " + rules.withheld +
                      " has no effect: the user may run KEYS, which lists its own keys, " +
                      (std::ranges::any_of(user.write, is_every_key)
                           ? "and FLUSHALL and FLUSHDB, because it may write every key"
                           : "but not FLUSHALL or FLUSHDB"));
  if (user.write.empty() && user.read.empty() && channels == ChannelRights())
    remarks.push_back(user.name + ": may authenticate, but has permission for no key");
  if (user.secrets.empty())
    remarks.push_back(user.name +
                      ": has no password, so nobody can authenticate; `atoll access add` makes one");
  return user;
}

}  // namespace atolldb::region
