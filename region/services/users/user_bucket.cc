#include "region/services/users/user_bucket.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/encoding/digest.h"
#include "crdt/encoding/fields.h"

namespace atolldb::region {

std::vector<UserDot> UserBucket::revocations_of(const FactName& name) const {
  std::vector<UserDot> dots;
  const auto collect = [&](const FactName& revoked) {
    for (auto [at, end] = entries.equal_range(revoked); at != end; ++at)
      if (at->second.revokes) dots.push_back(at->second.dot);
  };
  collect(name);
  if (name.kind != FactKind::exists && !canary("new_user_inherits_grants")) collect({name.user});
  return dots;
}

bool UserBucket::counts(const UserEntry& entry) const {
  return !entry.revokes && std::ranges::all_of(revocations_of(entry.fact.name), [&](const UserDot& dot) {
    return std::ranges::count(entry.after, dot) > 0 || (canary("later_grant_wins") && entry.dot > dot);
  });
}

bool UserBucket::holds(const FactName& name) const {
  const auto [begin, end] = entries.equal_range(name);
  return std::any_of(begin, end, [this](const auto& one) { return counts(one.second); });
}

bool UserBucket::contains(const UserEntry& entry) const {
  const auto [begin, end] = entries.equal_range(entry.fact.name);
  return std::any_of(begin, end, [&](const auto& one) { return one.second.dot == entry.dot; });
}

// If a fact has concurrent grants, the strictest grant wins.
void UserBucket::seal() {
  std::vector<const UserEntry*> all;
  all.reserve(entries.size());
  for (const auto& [name, entry] : entries) {
    all.push_back(&entry);
    if (entry.revokes)
      revocations.push_back(&entry);
    else if (!counts(entry))
      has_lost_grants = true;
    else if (winners.empty() || winners.back()->fact.name != name)
      winners.push_back(&entry);
    else if (std::tie(entry.fact.value, entry.dot) <
             std::tie(winners.back()->fact.value, winners.back()->dot))
      winners.back() = &entry;
  }
  std::ranges::sort(all, {}, &UserEntry::dot);
  std::ranges::sort(winners, {}, &UserEntry::dot);
  crdt::FieldsOut write_entry(encoded_entries), write_winner(encoded_winners);
  for (const UserEntry* entry : all) write_entry(*entry);
  for (const UserEntry* winner : winners) {
    write_winner(winner->fact);
    const FactName& name = winner->fact.name;
    if (name.kind == FactKind::secret && identifies_user(name.text)) keys.push_back(winner);
  }
  if (!entries.empty()) hash = crdt::hash_of("users", encoded_entries).low;
  is_sealed = true;
}

}  // namespace atolldb::region
