#pragma once
// Derives the passwords of one user from the history of changes, independently of the product's merge (rule
// 61 of docs/internals/replication.md).

#include <algorithm>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "region/services/users/user_set.h"

namespace atolldb::sim {

// The user "shop" has one password for each of the hexadecimal `digits`. "-" stands for no user.
inline region::AccessRules shop_with(std::string_view digits) {
  region::AccessRules rules;
  if (digits == "-") return rules;
  rules.users.emplace_back().name = "shop";
  for (const char digit : digits) rules.users.back().secrets.push_back("password:" + std::string(64, digit));
  return rules;
}

inline std::string digits_of_shop(const region::AccessRules& rules) {
  if (rules.users.empty()) return "-";
  std::string digits;
  for (const std::string& secret : rules.users.front().secrets) digits += secret.back();
  std::ranges::sort(digits);
  return digits;
}

// Remembers every change with all changes that its author had seen. The fact '-' is the user itself.
struct UserHistory {
  struct Change {
    char fact;
    bool revokes;
    std::set<size_t> after;
  };
  std::vector<Change> changes;

  bool holds(char fact, const std::set<size_t>& seen) const {
    return std::ranges::any_of(seen, [&](size_t grant) {
      const auto defeats = [&](size_t other) {
        const Change& one = changes[other];
        return one.revokes && (one.fact == fact || one.fact == '-') && !changes[grant].after.contains(other);
      };
      return changes[grant].fact == fact && !changes[grant].revokes && std::ranges::none_of(seen, defeats);
    });
  }
  std::string digits(const std::set<size_t>& seen) const {
    return holds('-', seen) ? std::string(holds('a', seen) ? "a" : "") + (holds('b', seen) ? "b" : "") : "-";
  }
};

}  // namespace atolldb::sim
