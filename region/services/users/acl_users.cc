// Shows an existing user as ACL rules, and changes the user by further rules.

#include <algorithm>
#include <array>
#include <set>

#include "crdt/base/printable.h"
#include "region/request/versioned.h"
#include "region/services/users/acl_rules.h"
#include "topology/wording.h"

namespace atolldb::region {

namespace {

constexpr uint8_t kAclRulesVersion = 1;
constexpr size_t kAclRulesMax = 4096;
constexpr const char* kPublishRules = "+publish +spublish";
constexpr const char* kSubscribeRules = "+subscribe +psubscribe +ssubscribe";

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

// The remembered rules count only while they give exactly the user's rights, so they undo no revocation.
AclRules permissions_of(const User& user) {
  auto kept = decode_versioned<AclRules>(kAclRulesVersion, user.redis_rules, "ACL rules");
  if (kept && key_and_channel_rights(translated(*kept)) == key_and_channel_rights(user))
    return *std::move(kept);
  AclRules rules;
  const ChannelRights channels = user.channel_rights();
  for (const KeyPattern& keys : user.write) rules.patterns.push_back({keys, true, true});
  for (const KeyPattern& keys : user.read) rules.patterns.push_back({keys, true, false});
  rules.read = !rules.patterns.empty();
  rules.write = !user.write.empty();
  rules.publish = !channels.publish.empty();
  rules.subscribe = !channels.subscribe.empty();
  for (const KeyPattern& names : channels.publish) rules.channels.push_back({names, !rules.subscribe, true});
  for (const KeyPattern& names : channels.subscribe) rules.channels.push_back({names, true, !rules.publish});
  join_repeated(rules.channels);
  return rules;
}

AclRules acl_rules_of(const User& user) {
  AclRules rules = permissions_of(user);
  rules.name = user.name;
  rules.on = !user.disabled;
  rules.secrets = user.secrets;
  rules.no_password = std::erase(rules.secrets, kNoSecret) > 0;
  return rules;
}

bool is_among(std::string_view rule, std::initializer_list<std::string_view> rules) {
  return std::ranges::count(rules, rule) > 0;
}

// Applies a rule to the entries of `may`. Returns "", or else what was expected.
std::string take_administration(User& user, std::string_view rule) {
  if (rule == "+acl") user.manages_users = true;
  if (rule == "-acl") user.manages_users = user.backs_up_users = false;
  if (is_among(rule, {"-@admin", "-@all", "nocommands", "reset"}))
    for (const UserRight& right : kUserRights) user.*right.member = false;
  if (rule == "+@admin" ||
      (rule.starts_with("+acl|") && !is_among(rule, {"+acl|whoami", "+acl|cat", "+acl|genpass"})))
    return "+acl, which allows managing users; `atoll access add --may` grants the other permissions";
  const bool is_offered = is_among(rule, {"-config", "-cluster", "-latency", "-slowlog"});
  return is_offered || (rule.starts_with('-') && rule.find('|') != std::string_view::npos) ? kRightsAreToKeys
                                                                                           : "";
}

// Atoll has one right for the commands that publish, and one for those that subscribe.
bool treats_alike(std::span<const BytesView> words, std::initializer_list<std::string_view> commands,
                  bool before) {
  std::set<std::string> allowed;
  const auto set = [&](std::string_view command, bool allows) {
    allows ? void(allowed.emplace(command)) : void(allowed.erase(std::string(command)));
  };
  for (const std::string_view command : commands) {
    set(command, before);
    for (const BytesView word : words) {
      const std::string rule = lowercase(word);
      if (is_among(rule, {"allcommands", "nocommands", "reset"})) set(command, rule == "allcommands");
      if ((rule[0] == '+' || rule[0] == '-') && is_among(rule.substr(1), {"@all", "@pubsub", command}))
        set(command, rule[0] == '+');
    }
  }
  return allowed.empty() || allowed.size() == commands.size();
}

// Returns why the rules would mean something else in Atoll than in Redis, or "".
std::string why_inexact(const AclRules& rules) {
  if (!rules.narrow.empty() && !(rules.read && rules.write))
    return "found " + shown_acl_rule(rules.narrow, 0) + ", expected " + kRightsAreToKeys;
  if (!rules.withheld.empty()) return "found \"" + rules.withheld + "\", expected " + kRightsAreToKeys;
  if (!rules.other_channels.empty())
    return "found \"" + rules.other_channels +
           "\", expected a channel, or a channel prefix followed by one star";
  if (rules.no_password && rules.name != kDefaultUser)
    return R"(found "nopass", expected a password: only the user "default" may be without)";
  for (const AclPattern& pattern : rules.patterns) {
    const auto is_read_by = [&](const AclPattern& other) {
      return other.read && (other.keys == pattern.keys ||
                            (other.keys.all_that_begin_so && other.keys.matches(pattern.keys.text)));
    };
    if (pattern.write && rules.write &&
        !(rules.read && (pattern.read || std::ranges::any_of(rules.patterns, is_read_by))))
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

std::string command_rules_of(const AclRules& rules, const User& user) {
  const bool has_all = rules.all && rules.publish && rules.subscribe;
  std::string out = has_all ? "+@all" : "-@all";
  if (!has_all && rules.read) append_rule(out, "+@read");
  if (!has_all && rules.write) append_rule(out, "+@write");
  if (!has_all && rules.publish) append_rule(out, rules.subscribe ? "+@pubsub" : kPublishRules);
  if (rules.subscribe && !rules.publish) append_rule(out, kSubscribeRules);
  if (user.manages_users) append_rule(out, "+acl");
  return out;
}

}  // namespace

Result<User> with_acl_rules(User user, std::span<const BytesView> words, const PasswordHash& hash) {
  if (words.size() > kAclRulesMax)
    return {Errc::invalid, "found more than " + std::to_string(kAclRulesMax) + " rules"};
  const AclRules before = acl_rules_of(user);
  AclRules rules = before;
  for (size_t i = 0; i < words.size(); ++i) {
    std::string expected = take_acl_rule(rules, words[i], hash);
    if (expected.empty()) expected = take_administration(user, lowercase(words[i]));
    if (!expected.empty())
      return {Errc::invalid, "found " + shown_acl_rule(words[i], i + 1) + ", expected " + expected};
  }
  join_repeated(rules.patterns);
  join_repeated(rules.channels);
  if (std::string why = why_inexact(rules); !why.empty()) return {Errc::invalid, std::move(why)};
  if (!treats_alike(words, {"publish", "spublish"}, before.publish) ||
      !treats_alike(words, {"subscribe", "psubscribe", "ssubscribe"}, before.subscribe))
    return {Errc::invalid,
            std::string("found a rule for a single pub/sub command, expected all or none of \"") +
                kPublishRules + "\", and all or none of \"" + kSubscribeRules + "\""};
  const User wanted = translated(rules);
  user.disabled = !rules.on;
  user.secrets = rules.secrets;
  if (rules.no_password) user.secrets.emplace_back(kNoSecret);
  user.write = wanted.write;
  user.read = wanted.read;
  if (key_and_channel_rights(user) != key_and_channel_rights(wanted)) user.channels = wanted.channel_rights();
  user.redis_rules.clear();
  if (Bytes kept = encode_versioned(kAclRulesVersion, rules);
      kept != encode_versioned(kAclRulesVersion, permissions_of(user)))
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
      out.selectors.push_back(
          {std::string("-@all ") + (pattern.read ? kSubscribeRules : kPublishRules), "", rule});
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

}  // namespace atolldb::region
