#include "tools/atoll/access/redis_users.h"

#include <algorithm>
#include <array>
#include <optional>
#include <set>

#include "crdt/base/edited_line.h"
#include "crdt/base/printable.h"
#include "region/io/security/access_rules.h"
#include "topology/wording.h"

namespace atolldb::tools {
namespace {

using region::KeyPattern;
using region::User;

struct Pattern {
  KeyPattern keys;
  bool read = false, write = false;
};

// The state of one user while its ACL rules are applied in order. Later rules override earlier rules.
struct Rules {
  std::string name;
  bool on = false;  // As in Redis, a new user is disabled.
  bool no_password = false;
  std::vector<std::string> secrets;
  std::vector<Pattern> patterns;
  bool read = false, write = false, all = false;  // +@read, +@write, +@all
  bool publish = false, subscribe = false;
  std::vector<KeyPattern> channels;
  std::string other_channels;  // the channel patterns that Atoll cannot express
  // The first rule that allows single data commands. It is an error unless the user has +@read and +@write.
  std::string_view narrow;
  std::string withheld;  // the rules that forbid commands which Atoll cannot forbid individually
};

// These rules change nothing in Atoll, which has no selectors and always validates the payload of RESTORE.
bool has_no_effect(std::string_view rule) {
  constexpr std::array<std::string_view, 3> kSuch{"sanitize-payload", "skip-sanitize-payload",
                                                  "clearselectors"};
  return std::ranges::count(kSuch, rule) > 0;
}

// Returns nothing unless the glob pattern is a name, or a prefix followed by one star.
std::optional<KeyPattern> simple_pattern(std::string_view glob) {
  const bool is_prefix = glob.ends_with('*');
  if (is_prefix) glob.remove_suffix(1);
  if (glob.find_first_of("*?[\\") != std::string_view::npos) return std::nullopt;
  return KeyPattern{Bytes(glob), is_prefix};
}

std::string take_channels(Rules& rules, std::string_view rule) {
  if (const auto pattern = simple_pattern(rule.substr(1)))
    rules.channels.push_back(*pattern);
  else
    rules.other_channels += (rules.other_channels.empty() ? "" : " ") + printable(rule);
  return "";
}

// Applies a key pattern rule. Returns "" on success, and otherwise a description of what was expected.
std::string take_pattern(Rules& rules, std::string_view rule) {
  Pattern pattern{{}, true, true};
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

std::string take_secret(Rules& rules, std::string_view rule) {
  std::string secret;
  if (rule.starts_with('>'))
    secret = region::password_secret(rule.substr(1));
  else if (rule.size() == 65 && rule.find_first_not_of("0123456789abcdef", 1) == std::string_view::npos)
    secret = "password:" + std::string(rule.substr(1));
  else
    return "# and 64 lower-case hexadecimal digits";
  if (std::ranges::count(rules.secrets, secret) == 0) rules.secrets.push_back(std::move(secret));
  rules.no_password = false;
  return "";
}

void set_commands(Rules& rules, bool read, bool write, bool all) {
  rules.read = read, rules.write = write, rules.all = all;
  rules.publish = rules.subscribe = all;
  rules.narrow = {};
  rules.withheld.clear();
}

constexpr const char* kRightsAreToKeys =
    "+@all, +@read or +@write: rights are to keys, not to single commands";

// Returns whether `rule`, after its + or -, names one of `names`. A subcommand counts as its command.
template <size_t kCount>
bool names_one_of(std::string_view rule, const std::array<std::string_view, kCount>& names) {
  return std::ranges::count(names, rule.substr(1, rule.find('|') - 1)) > 0;
}

// Applies a rule that allows or forbids a command or category. Returns "", or else what was expected.
std::string take_commands(Rules& rules, std::string_view word, std::string_view rule) {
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
  const bool allows = rule.starts_with('+');
  if (names_one_of(rule, kPublishing) || names_one_of(rule, kSubscribing)) {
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

std::string take_rule(Rules& rules, std::string_view word) {
  if (word.starts_with('~') || word.starts_with('%')) return take_pattern(rules, word);
  if (word.starts_with('>') || word.starts_with('#')) return take_secret(rules, word);
  if (word.starts_with('&')) return take_channels(rules, word);
  const std::string rule = lowercase(word);
  if (has_no_effect(rule)) return "";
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
    rules = Rules{rules.name};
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

// Names a rule in an error message. A rule that may be a password without its > is named only by its number.
std::string shown(std::string_view rule, size_t number) {
  const bool is_harmless = std::string_view("+-~%&(").find(rule[0]) != std::string_view::npos;
  return is_harmless ? "\"" + printable(rule) + "\"" : "another rule at place " + std::to_string(number);
}

User user_of(const Rules& rules, std::vector<std::string>& remarks) {
  User user;
  user.name = rules.name;
  user.secrets = rules.secrets;
  if (rules.no_password) user.secrets = {region::kNoSecret};
  bool reads_more = false;
  for (const Pattern& pattern : rules.patterns) {
    const bool read = pattern.read && rules.read, write = pattern.write && rules.write;
    if (write)
      user.write.push_back(pattern.keys);
    else if (read)
      user.read.push_back(pattern.keys);
    reads_more |= write && !read;
  }
  region::ChannelRights channels;
  if (rules.publish) channels.publish = rules.channels;
  if (rules.subscribe) channels.subscribe = rules.channels;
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
  if (user.write.empty() && user.read.empty() && channels == region::ChannelRights())
    remarks.push_back(user.name + ": may authenticate, but has permission for no key");
  if (user.secrets.empty())
    remarks.push_back(user.name +
                      ": has no password, so nobody can authenticate; `atoll access add` makes one");
  return user;
}

std::vector<std::string_view> words_of(std::string_view line) {
  std::vector<std::string_view> out;
  for (size_t at = 0; (at = line.find_first_not_of(" \t\r", at)) != std::string_view::npos;) {
    const size_t end = std::min(line.find_first_of(" \t\r", at), line.size());
    out.push_back(line.substr(at, end - at));
    at = end;
  }
  return out;
}

}  // namespace

Result<RedisUsers> read_redis_users(std::string_view text, const std::string& file) {
  if (text.starts_with("\xff\xfe") || text.starts_with("\xfe\xff") ||
      text.find('\0') != std::string_view::npos)
    return {Errc::invalid, file + ": found a file in UTF-16, expected UTF-8: save it with this encoding"};
  if (text.find('\r') != std::string_view::npos && text.find('\n') == std::string_view::npos)
    return {Errc::invalid, file + ": found lines that end in CR alone, expected LF or CR LF"};
  text = without_mark(text);
  RedisUsers out;
  std::set<std::string> names;
  std::string with_all;
  for (size_t number = 1; !text.empty(); ++number) {
    const size_t end = std::min(text.find('\n'), text.size());
    const std::vector<std::string_view> words = words_of(text.substr(0, end));
    text.remove_prefix(std::min(end + 1, text.size()));
    const auto wrong = [&](const std::string& found, const std::string& expected) {
      return Error{Errc::invalid,
                   file + ":" + std::to_string(number) + ": found " + found + ", expected " + expected};
    };
    if (words.empty() || words[0].starts_with('#')) continue;
    if (words[0] != "user" || words.size() < 2)
      return wrong("a line that is no user", "\"user NAME RULES...\", as ACL SAVE writes it");
    Rules rules{std::string(words[1])};
    if (rules.name.find(':') != std::string::npos)
      return wrong("the name \"" + printable(rules.name) + "\"",
                   "one without a colon, which separates the name from the password in HTTP and in URLs");
    if (!region::is_user_name(rules.name))
      return wrong("a name that is too long or has control characters", "at most 128 printable characters");
    if (!names.insert(rules.name).second)
      return wrong("a second user \"" + printable(rules.name) + "\"", "each name once");
    for (size_t i = 2; i < words.size(); ++i)
      if (const std::string expected = take_rule(rules, words[i]); !expected.empty())
        return wrong(shown(words[i], i - 1), expected);
    if (!rules.on) {
      out.remarks.push_back(rules.name + ": is off, and was left out");
      continue;
    }
    if (!rules.narrow.empty() && !(rules.read && rules.write))
      return wrong(shown(rules.narrow, 0), kRightsAreToKeys);
    if (rules.no_password && rules.name != region::kDefaultUser)
      return wrong("\"nopass\"", "a password: only the user \"default\" may be without");
    out.users.push_back(user_of(rules, out.remarks));
    if (rules.all) with_all += (with_all.empty() ? "" : ", ") + rules.name;
  }
  if (names.empty()) return {Errc::invalid, file + ": found no user, expected a Redis ACL file"};
  if (!with_all.empty())
    out.remarks.push_back(with_all +
                          ": +@all allows everything with their keys, and nothing else; `atoll access add "
                          "NAME --may operate` lets a user change the cluster");
  return out;
}

}  // namespace atolldb::tools
