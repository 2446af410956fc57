#include "region/users/user_requests.h"

#include <array>
#include <map>
#include <set>

#include "region/request/versioned.h"

namespace atolldb::region {

template <typename Io>
void fields(Io& io, UserChange& change) {
  io(change.added, change.removed);
}

namespace {
constexpr uint8_t kUserChangeVersion = 1;

// A users file may list a certificate twice. The later expiry time then counts.
std::map<FactName, Bytes> values_by_name(const std::vector<UserFact>& facts) {
  std::map<FactName, Bytes> values;
  for (const UserFact& fact : facts) values[fact.name] = std::max(values[fact.name], fact.value);
  return values;
}

std::string phrase_of(const FactName& name, bool is_added) {
  const std::string verb = is_added ? "granted " : "revoked ";
  switch (name.kind) {
    case FactKind::exists:
      return is_added ? "added" : "removed";
    case FactKind::enabled:
      return is_added ? "enabled" : "disabled";
    case FactKind::secret:
      if (name.text == kNoSecret) return verb + "access without a secret";
      return verb + "a " +
             (name.text.starts_with(kCurveSecret) ? "key" : name.text.substr(0, name.text.find(':')));
    case FactKind::write:
      return verb + "write access";
    case FactKind::read:
      return verb + "read access";
    case FactKind::publish:
    case FactKind::subscribe:
    case FactKind::channels_of_keys:
      return verb + "channels";
    case FactKind::may:
      return verb + "the permission " + name.text;
    case FactKind::far_plain:
      return verb + "unencrypted connections";
    case FactKind::limit:
    case FactKind::regions:
      return "changed limits";
    case FactKind::redis_rules:
      break;
  }
  return "changed ACL rules";
}
}  // namespace

const char* users_source_name(UsersSource source) {
  constexpr std::array kNames{"none", "file", "cluster", "awaited"};
  return kNames.at(static_cast<size_t>(source));
}

Bytes encode_users(const AccessRules& rules) { return change_users_request({}, rules).value; }

Result<AccessRules> decode_users(BytesView bytes) {
  const auto change = decode_user_change(bytes);
  if (!change) return change.error();
  return rules_of_facts(change->added);
}

UserChange change_between(const AccessRules& before, const AccessRules& after) {
  const std::vector<UserFact> wanted = facts_of_rules(after);
  auto had = values_by_name(facts_of_rules(before));
  const auto has = values_by_name(wanted);
  UserChange change;
  for (const auto& [name, value] : had) {
    const bool goes_with_user =
        name.kind != FactKind::exists && !name.user.empty() && !has.contains({name.user});
    if (!has.contains(name) && !goes_with_user) change.removed.push_back({name, value});
  }
  for (const UserFact& fact : wanted) {
    const Bytes& value = has.at(fact.name);
    const auto [old, is_new] = had.try_emplace(fact.name, value);
    if (is_new || std::exchange(old->second, value) != value) change.added.push_back({fact.name, value});
  }
  return change;
}

Request change_users_request(const AccessRules& before, const AccessRules& after) {
  Request request;
  request.op = Op::change_users;
  request.value = encode_versioned(kUserChangeVersion, change_between(before, after));
  return request;
}

Result<UserChange> decode_user_change(BytesView bytes) {
  auto change = decode_versioned<UserChange>(kUserChangeVersion, bytes, "a list of users");
  if (!change) return {Errc::invalid, change.error().message};
  for (const auto* facts : {&change->added, &change->removed})
    for (const UserFact& fact : *facts)
      if (const Status valid = check_fact(fact); !valid) return valid.error();
  return change;
}

std::string describe_user_change(const UserChange& change) {
  std::map<std::string, std::set<std::string>> phrases;
  for (const UserFact& fact : change.added) phrases[fact.name.user].insert(phrase_of(fact.name, true));
  for (const UserFact& fact : change.removed) phrases[fact.name.user].insert(phrase_of(fact.name, false));
  std::string text;
  for (auto& [user, of_user] : phrases) {
    if (of_user.contains("added")) of_user.erase("enabled");
    text.append(text.empty() ? "" : "; ").append(user.empty() ? "all users" : "user ").append(user);
    const char* separator = ": ";
    for (const std::string& phrase : of_user) text.append(std::exchange(separator, ", ")).append(phrase);
  }
  return text;
}

}  // namespace atolldb::region
