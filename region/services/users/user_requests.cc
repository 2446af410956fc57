#include "region/services/users/user_requests.h"

#include <array>
#include <iomanip>
#include <map>
#include <set>
#include <sstream>

#include "crdt/base/big_endian.h"
#include "region/request/versioned.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kUserChangeVersion = 1;

// A users file may list a certificate twice. The later expiry time then counts.
std::map<FactName, Bytes> values_by_name(const std::vector<UserFact>& facts) {
  std::map<FactName, Bytes> values;
  for (const UserFact& fact : facts) values[fact.name] = std::max(values[fact.name], fact.value);
  return values;
}

// A user's name has no blanks, so these characters occur only before a pattern, or inside one.
constexpr std::string_view kBeforePattern = " access to \"";

std::string access_to(const Bytes& pattern) {
  std::ostringstream out;
  out << " access to " << std::quoted(pattern);
  return out.str();
}

std::string phrase_of(const UserFact& fact, bool is_added) {
  const FactName& name = fact.name;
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
      return verb + "write" + access_to(name.text);
    case FactKind::read:
      return verb + "read" + access_to(name.text);
    case FactKind::publish:
      return verb + "publish" + access_to(name.text);
    case FactKind::subscribe:
      return verb + "subscribe" + access_to(name.text);
    case FactKind::channels_of_keys:
      return verb + "the channels of its keys";
    case FactKind::may:
      return verb + "the permission " + name.text;
    case FactKind::far_plain:
      return verb + "unencrypted connections";
    case FactKind::limit:
      return "set the limit of " + name.text + " to " +
             (is_added ? std::to_string(read_big_endian(fact.value)) : "none");
    case FactKind::regions:
      return "set regions to " + std::to_string(is_added ? UINT8_MAX - read_big_endian(fact.value) : 1);
    case FactKind::commands:
      return (is_added ? "set the commands " : "dropped the commands ") + name.text;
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

Bytes list_of_encoded_facts(size_t count, const std::vector<BytesView>& facts) {
  size_t size = sizeof(uint64_t);
  for (const BytesView part : facts) size += part.size();
  Bytes bytes;
  bytes.reserve(size);
  crdt::Writer writer(bytes);
  writer.array(3);
  writer.uint(kUserChangeVersion);
  writer.array(count);
  for (const BytesView part : facts) writer.raw(part);
  writer.array(0);
  return bytes;
}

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

std::vector<std::string> texts_of_user_change(const UserChange& change, size_t bytes_max) {
  std::map<std::string, std::set<std::string>> phrases;
  for (const UserFact& fact : change.added) phrases[fact.name.user].insert(phrase_of(fact, true));
  for (const UserFact& fact : change.removed) phrases[fact.name.user].insert(phrase_of(fact, false));
  std::vector<std::string> texts;
  for (auto& [user, of_user] : phrases) {
    if (of_user.contains("added")) of_user.erase("enabled");
    const std::string subject = user.empty() ? "all users: " : "user " + user + ": ";
    std::string separator = "; " + subject;
    for (const std::string& phrase : of_user) {
      const std::string more = std::exchange(separator, ", ") + phrase;
      if (texts.empty() || texts.back().size() + more.size() > bytes_max)
        texts.push_back(subject + phrase);
      else
        texts.back() += more;
    }
  }
  return texts;
}

std::string describe_user_change(const UserChange& change) {
  const std::vector<std::string> texts = texts_of_user_change(change, SIZE_MAX);
  return texts.empty() ? "" : texts.front();
}

std::string without_hidden_patterns(const std::string& text, const std::function<bool(BytesView)>& may_see) {
  std::string shown;
  size_t done = 0;
  for (size_t at = text.find(kBeforePattern); at != std::string::npos; at = text.find(kBeforePattern, done)) {
    std::istringstream in(text);
    std::string pattern;
    in.seekg(static_cast<std::streamoff>(at + kBeforePattern.size() - 1)) >> std::quoted(pattern);
    const size_t end = in ? static_cast<size_t>(in.tellg()) : text.size();  // The text may have been cut.
    shown += may_see(pattern) ? text.substr(done, end - done) : text.substr(done, at - done) + " access";
    done = end;
  }
  return shown + text.substr(done);
}

}  // namespace atolldb::region
