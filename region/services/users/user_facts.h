#pragma once
// Takes users apart into the facts that can be granted and revoked one by one, and puts them together again.
// Whatever gives access is a fact, so every loss of access is the revocation of a fact.

#include <compare>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/base/result.h"
#include "region/request/request_access.h"

namespace atolldb::region {

// The numbers are stored on disk and in backups.
enum class FactKind : uint8_t {
  exists = 0,
  enabled = 1,
  secret = 2,
  write = 3,
  read = 4,
  publish = 5,
  subscribe = 6,
  channels_of_keys = 7,  // The user has the channels that are named like the user's keys.
  may = 8,
  far_plain = 9,  // This fact belongs to the cluster, and its user is empty.
  // The remaining kinds give no access, so their removal is not a revocation.
  limit = 10,
  regions = 11,
  redis_rules = 12,
  commands = 13,  // Each list of rules is a fact of its own, so concurrent restrictions all hold.
};
constexpr bool gives_access(FactKind kind) { return kind < FactKind::limit; }

struct FactName {
  std::string user;
  FactKind kind = FactKind::exists;
  Bytes text = {};
  friend auto operator<=>(const FactName&, const FactName&) = default;  // NOLINT(modernize-use-nullptr)
};

struct UserFact {
  FactName name;
  Bytes value = {};  // Of two values, the one that sorts first is the stricter one.
  void fields(auto& io) { io(name.user, name.kind, name.text, value); }
};

std::vector<UserFact> facts_of_rules(const AccessRules& rules);
// Sorts the users by name. Their secrets and patterns keep the order of `facts`, which check_fact() accepts.
AccessRules rules_of_facts(const std::vector<UserFact>& facts);
// Errc::invalid: a users file could not hold this fact. The message never quotes a secret.
Status check_fact(const UserFact& fact);

// Returns a pattern as people write it, such as "shop:*".
inline Bytes glob_of(const KeyPattern& pattern) {
  return pattern.text + (pattern.all_that_begin_so ? "*" : "");
}

// A name has no blanks, no colon, which ends it in HTTP, and no control characters, which terminals obey.
bool is_user_name(std::string_view name);
inline constexpr std::string_view kPasswordSecret = "password:", kSecretUntil = " until ";
// Returns a certificate's secret without its expiry time. Other secrets are returned as they are.
std::string_view without_expiry(std::string_view secret);
// Returns whether the text is a well-formed secret without an expiry time.
bool is_bare_secret(std::string_view text);
// Returns whether the secret identifies its user without a name, so that only one user may have it.
inline bool identifies_user(std::string_view secret) {
  return secret.starts_with(kCurveSecret) || secret.starts_with(kCertificateSecret);
}

}  // namespace atolldb::region
