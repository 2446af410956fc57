#include "region/services/users/user_facts.h"

#include <algorithm>
#include <map>
#include <set>

#include "crdt/base/printable.h"
#include "topology/names.h"

namespace atolldb::region {
namespace {

constexpr size_t kUserNameMax = 128, kSha256Digits = 64;
constexpr const char* kNoExpiry = "never";  // This sorts after every date.

Bytes number_value(uint64_t number) {
  Bytes value;
  append_big_endian(value, number, sizeof number);
  return value;
}

bool is_number_within(BytesView value, uint64_t least, uint64_t most) {
  return value.size() == sizeof(uint64_t) && read_big_endian(value) >= least &&
         read_big_endian(value) <= most;
}

bool is_date(BytesView value) {
  return std::ranges::equal(value, BytesView("9999-19-39T29:59:59Z"), [](char found, char most) {
    return most >= '0' && most <= '9' ? found >= '0' && found <= most : found == most;
  });
}

KeyPattern pattern_of(BytesView glob) {
  const bool is_prefix = glob.ends_with('*');
  return {Bytes(glob.substr(0, glob.size() - (is_prefix ? 1 : 0))), is_prefix};
}

// Returns the row of kUserRights or kUserLimits with this name, or nullptr.
template <typename Table>
const typename Table::value_type* row_named(const Table& table, BytesView name) {
  for (const auto& row : table)
    if (name == row.name) return &row;
  return nullptr;
}

void append_facts(const User& user, std::vector<UserFact>& facts) {
  const auto add = [&](FactKind kind, BytesView text = {}, Bytes value = {}) {
    facts.push_back({{user.name, kind, Bytes(text)}, std::move(value)});
  };
  const auto add_patterns = [&](FactKind kind, const std::vector<KeyPattern>& patterns) {
    for (const KeyPattern& pattern : patterns) add(kind, glob_of(pattern));
  };
  add(FactKind::exists);
  if (!user.disabled) add(FactKind::enabled);
  for (const std::string& secret : user.secrets) {
    const BytesView bare = without_expiry(secret);
    add(FactKind::secret, bare,
        bare == secret ? kNoExpiry : secret.substr(bare.size() + kSecretUntil.size()));
  }
  add_patterns(FactKind::write, user.write);
  add_patterns(FactKind::read, user.read);
  if (user.channels) {
    add_patterns(FactKind::publish, user.channels->publish);
    add_patterns(FactKind::subscribe, user.channels->subscribe);
  } else {
    add(FactKind::channels_of_keys);
  }
  for (const UserRight& right : kUserRights)
    if (user.*right.member) add(FactKind::may, right.name);
  for (const LimitInfo& info : kUserLimits)
    if (user.limits[info.limit] != 0) add(FactKind::limit, info.name, number_value(user.limits[info.limit]));
  if (user.regions != 0) add(FactKind::regions, {}, number_value(uint64_t{UINT8_MAX} - user.regions));
  if (!user.redis_rules.empty()) add(FactKind::redis_rules, {}, user.redis_rules);
  for (size_t at = 0, end = 0; at < user.commands.size(); at = end + 1) {
    end = std::min(user.commands.find('\n', at), user.commands.size());
    add(FactKind::commands, BytesView(user.commands).substr(at, end - at));
  }
}

// Collects one user's facts.
struct UserParts {
  User user;
  ChannelRights channels;
  std::set<FactKind> kinds;

  void add(FactKind kind, const Bytes& text, const Bytes& value) {
    kinds.insert(kind);
    if (kind == FactKind::secret)
      user.secrets.push_back(value == kNoExpiry ? text : text + Bytes(kSecretUntil) + value);
    if (kind == FactKind::write) user.write.push_back(pattern_of(text));
    if (kind == FactKind::read) user.read.push_back(pattern_of(text));
    if (kind == FactKind::publish) channels.publish.push_back(pattern_of(text));
    if (kind == FactKind::subscribe) channels.subscribe.push_back(pattern_of(text));
    if (const UserRight* right = kind == FactKind::may ? row_named(kUserRights, text) : nullptr)
      user.*right->member = true;
    if (const LimitInfo* info = kind == FactKind::limit ? row_named(kUserLimits, text) : nullptr)
      user.limits[info->limit] = read_big_endian(value);
    if (kind == FactKind::regions) user.regions = static_cast<uint8_t>(UINT8_MAX - read_big_endian(value));
    if (kind == FactKind::redis_rules) user.redis_rules = value;
    if (kind == FactKind::commands) user.commands += (user.commands.empty() ? "" : "\n") + text;
  }
};

// The names are not checked, because a later version may know further commands.
bool is_list_of_command_rules(BytesView text) {
  const BytesView first = text.substr(0, text.find(' '));
  return (first == "+@all" || first == "-@all") && text.size() <= kCommandRulesBytesMax &&
         !text.ends_with(' ') &&
         std::ranges::adjacent_find(text, [](char a, char b) {
           return b < ' ' || b > '~' || (b >= 'A' && b <= 'Z') || (a == ' ' && b != '+' && b != '-');
         }) == text.end();
}

// Returns what is wrong with a fact of a user, or nullptr.
const char* fault_of(const FactName& name, BytesView value) {
  const auto unless = [](bool is_valid, const char* fault) { return is_valid ? nullptr : fault; };
  switch (name.kind) {
    case FactKind::secret:
      if (name.text == kNoSecret && name.user != kDefaultUser)
        return "the secret \"none\", which only the user \"default\" may have";
      return unless(is_bare_secret(name.text) &&
                        (value == kNoExpiry || (name.text.starts_with(kCertificateSecret) && is_date(value))),
                    "a malformed secret");
    case FactKind::write:
    case FactKind::read:
    case FactKind::publish:
    case FactKind::subscribe: {
      const Bytes text = pattern_of(name.text).text;
      return unless(text.size() <= kKeyBytesMax && text.find('*') == Bytes::npos,
                    "a pattern that is longer than any key, or has a star before its end");
    }
    case FactKind::may:
      return unless(row_named(kUserRights, name.text) != nullptr, "an unknown permission");
    case FactKind::limit: {
      const LimitInfo* info = row_named(kUserLimits, name.text);
      return unless(info != nullptr && is_number_within(value, 1, static_cast<uint64_t>(info->max)),
                    "a limit that is unknown or out of range");
    }
    case FactKind::regions:
      if (!is_number_within(value, 0, UINT8_MAX - 1)) return "a number of regions that is out of range";
      [[fallthrough]];
    case FactKind::exists:
    case FactKind::enabled:
    case FactKind::channels_of_keys:
    case FactKind::redis_rules:
      return unless(name.text.empty(), "a malformed entry");
    case FactKind::commands:
      return unless(is_list_of_command_rules(name.text), "malformed rules on commands");
    case FactKind::far_plain:
      break;
  }
  return "an entry that this version does not know";
}

}  // namespace

std::vector<UserFact> facts_of_rules(const AccessRules& rules) {
  std::vector<UserFact> facts;
  if (rules.far_plain) facts.push_back({{"", FactKind::far_plain}});
  for (const User& user : rules.users) append_facts(user, facts);
  return facts;
}

AccessRules rules_of_facts(const std::vector<UserFact>& facts) {
  std::map<std::string, UserParts> by_name;
  for (const UserFact& fact : facts) by_name[fact.name.user].add(fact.name.kind, fact.name.text, fact.value);
  AccessRules rules;
  rules.far_plain = by_name[""].kinds.contains(FactKind::far_plain);
  for (auto& [name, parts] : by_name) {
    if (!parts.kinds.contains(FactKind::exists)) continue;
    User& user = rules.users.emplace_back(std::move(parts.user));
    user.name = name;
    user.disabled = !parts.kinds.contains(FactKind::enabled);
    if (!parts.kinds.contains(FactKind::channels_of_keys) || parts.channels != ChannelRights())
      user.channels = std::move(parts.channels);
  }
  return rules;
}

Status check_fact(const UserFact& fact) {
  if (fact.name == FactName{"", FactKind::far_plain}) return ok();
  if (!is_user_name(fact.name.user))
    return {Errc::invalid,
            "a user's name must have 1 to 128 characters, without blanks, colons and control characters"};
  const char* fault = fault_of(fact.name, fact.value);
  if (fault == nullptr) return ok();
  return {Errc::invalid, "the user " + printable(fact.name.user) + " has " + fault};
}

bool is_user_name(std::string_view name) {
  return !name.empty() && name.size() <= kUserNameMax && std::ranges::none_of(name, [](char c) {
    return static_cast<uint8_t>(c) <= ' ' || c == '\x7f' || c == ':';
  });
}

std::string_view without_expiry(std::string_view secret) {
  return secret.starts_with(kCertificateSecret) ? secret.substr(0, secret.find(kSecretUntil)) : secret;
}

bool is_bare_secret(std::string_view text) {
  if (text.starts_with(kCurveSecret)) return topology::is_public_key(text.substr(kCurveSecret.size()));
  for (const std::string_view kind : {kPasswordSecret, kCertificateSecret})
    if (text.starts_with(kind))
      return text.size() == kind.size() + kSha256Digits &&
             text.find_first_not_of("0123456789abcdef", kind.size()) == std::string_view::npos;
  return text == kNoSecret;
}

}  // namespace atolldb::region
