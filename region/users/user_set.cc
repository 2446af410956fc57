#include "region/users/user_set.h"

#include <algorithm>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/base/printable.h"
#include "crdt/encoding/digest.h"
#include "region/request/versioned.h"

namespace atolldb::region {

template <typename Io>
void fields(Io& io, UserEntry& entry) {
  io(entry.fact, entry.dot, entry.revokes, entry.after);
}

namespace {
constexpr uint8_t kUserSetVersion = 1;
constexpr size_t kDigestDigits = 12, kEntryOverheadBytes = 32;

struct StoredUsers {
  std::vector<UserDot> version;
  std::vector<UserEntry> entries;
};
template <typename Io>
void fields(Io& io, StoredUsers& stored) {
  io(stored.version, stored.entries);
}
}  // namespace

bool UsersVersion::has(const UserDot& dot) const {
  const auto found = counters_.find(dot.actor);
  return found != counters_.end() && found->second >= dot.counter;
}

bool UsersVersion::covers(const UsersVersion& other) const {
  return std::ranges::all_of(other.counters_, [this](const auto& one) {
    return has({one.second, one.first});
  });
}

std::vector<UserDot> UsersVersion::dots() const {
  std::vector<UserDot> latest;
  latest.reserve(counters_.size());
  for (const auto& [actor, counter] : counters_) latest.push_back({counter, actor});
  return latest;
}

void UsersVersion::add(const std::vector<UserDot>& latest) {
  for (const UserDot& dot : latest) {
    if (!has(dot)) counters_[dot.actor] = dot.counter;
    highest_ = std::max(highest_, dot.counter);
  }
}

UserDot UsersVersion::issue(uint64_t actor) {
  counters_[actor] = ++highest_;
  return {highest_, actor};
}

UserSet UserSet::founded(const AccessRules& rules, uint64_t actor) {
  UserSet set;
  set.apply(change_between({}, rules), actor);
  return set;
}

Result<UserSet> UserSet::decode(BytesView bytes) {
  const auto stored = decode_versioned<StoredUsers>(kUserSetVersion, bytes, "a copy of the users");
  if (!stored) return {Errc::invalid, stored.error().message};
  UserSet set;
  set.version_.add(stored->version);
  for (const UserEntry& entry : stored->entries) {
    if (const Status valid = check_fact(entry.fact); !valid) return valid.error();
    if (!set.version_.has(entry.dot) || set.contains(entry))
      return {Errc::invalid, "a copy of the users has an entry that is repeated, or newer than the copy"};
    set.entries_.emplace(entry.fact.name, entry);
  }
  return set;
}

Bytes UserSet::encode() const {
  StoredUsers stored{version_.dots(), {}};
  stored.entries.reserve(entries_.size());
  for (const auto& [name, entry] : entries_) stored.entries.push_back(entry);
  std::ranges::sort(stored.entries, {}, &UserEntry::dot);
  return encode_versioned(kUserSetVersion, stored);
}

std::string UserSet::digest() const {
  const Bytes dots = encode_versioned(kUserSetVersion, StoredUsers{version_.dots(), {}});
  return hex_word(crdt::hash_of("users", dots).low).substr(0, kDigestDigits);
}

std::vector<UserDot> UserSet::revocations_of(const FactName& name) const {
  std::vector<UserDot> dots;
  const auto collect = [&](const FactName& revoked) {
    for (auto [at, end] = entries_.equal_range(revoked); at != end; ++at)
      if (at->second.revokes) dots.push_back(at->second.dot);
  };
  collect(name);
  if (name.kind != FactKind::exists && !canary(Canary::new_user_inherits_grants)) collect({name.user});
  return dots;
}

bool UserSet::counts(const UserEntry& entry) const {
  return !entry.revokes && std::ranges::all_of(revocations_of(entry.fact.name), [&](const UserDot& dot) {
    return std::ranges::count(entry.after, dot) > 0 || (canary(Canary::later_grant_wins) && entry.dot > dot);
  });
}

bool UserSet::holds(const FactName& name) const {
  const auto [begin, end] = entries_.equal_range(name);
  return std::any_of(begin, end, [this](const auto& one) { return counts(one.second); });
}

bool UserSet::contains(const UserEntry& entry) const {
  const auto [begin, end] = entries_.equal_range(entry.fact.name);
  return std::any_of(begin, end, [&](const auto& one) { return one.second.dot == entry.dot; });
}

// If a fact has concurrent grants, the strictest grant wins.
AccessRules UserSet::rules() const {
  std::vector<const UserEntry*> winners;
  for (const auto& [name, entry] : entries_) {
    if (!counts(entry)) continue;
    if (winners.empty() || winners.back()->fact.name != name)
      winners.push_back(&entry);
    else if (std::tie(entry.fact.value, entry.dot) <
             std::tie(winners.back()->fact.value, winners.back()->dot))
      winners.back() = &entry;
  }
  std::ranges::sort(winners, {}, &UserEntry::dot);
  std::vector<UserFact> facts;
  facts.reserve(winners.size());
  for (const UserEntry* winner : winners) facts.push_back(winner->fact);
  return rules_of_facts(facts);
}

Status UserSet::check(const UserChange& change) const {
  std::set<FactName> removed;
  for (const UserFact& fact : change.removed) removed.insert(fact.name);
  std::map<BytesView, BytesView> owners;
  for (const auto& [name, entry] : entries_)
    if (name.kind == FactKind::secret && counts(entry) && !removed.contains(name) &&
        !removed.contains({name.user}))
      owners.emplace(name.text, name.user);
  std::set<BytesView> created;
  for (const auto& [name, value] : change.added) {
    if (name.kind == FactKind::exists && name.user.starts_with(kRootPrefix))
      return {Errc::invalid, "names that begin with root@ stand for root on a node; choose another name"};
    if (name.kind == FactKind::exists) created.insert(name.user);
    if (!name.user.empty() && !created.contains(name.user) && !holds({name.user}))
      return {Errc::not_found,
              "the user " + printable(name.user) + " was removed meanwhile; nothing was changed"};
    if (name.kind != FactKind::secret || !identifies_user(name.text)) continue;
    if (const BytesView owner = owners.emplace(name.text, name.user).first->second; owner != name.user)
      return {Errc::invalid, "this key or certificate belongs to the user " + printable(owner) + " already"};
  }
  return ok();
}

void UserSet::grant(const UserFact& fact, uint64_t actor) {
  for (auto [at, end] = entries_.equal_range(fact.name); at != end;)
    at = at->second.revokes ? std::next(at) : entries_.erase(at);
  entries_.emplace(fact.name, UserEntry{fact, version_.issue(actor), false, revocations_of(fact.name)});
}

void UserSet::revoke(const UserFact& fact, uint64_t actor) {
  const FactName& name = fact.name;
  entries_.erase(name);
  if (name.kind == FactKind::exists)
    entries_.erase(entries_.lower_bound(name), entries_.lower_bound({name.user + '\0'}));
  if (gives_access(name.kind)) entries_.emplace(name, UserEntry{fact, version_.issue(actor), true});
}

void UserSet::apply(const UserChange& change, uint64_t actor) {
  version_.issue(actor);  // A change that adds no entry needs a new version, too.
  for (const UserFact& fact : change.removed) revoke(fact, actor);
  for (const UserFact& fact : change.added) grant(fact, actor);
}

void UserSet::merge(const UserSet& other) {
  std::erase_if(entries_, [&](const auto& one) {
    return other.version_.has(one.second.dot) && !other.contains(one.second);
  });
  for (const auto& one : other.entries_)
    if (!version_.has(one.second.dot)) entries_.insert(one);
  version_.add(other.version_.dots());
}

void UserSet::prune(const UsersVersion& stable, uint64_t actor, size_t bytes_kept) {
  version_.issue(actor);
  std::erase_if(entries_, [this](const auto& one) { return !one.second.revokes && !counts(one.second); });
  std::map<UserDot, Entries::iterator, std::greater<>> newest_first;
  for (auto at = entries_.begin(); at != entries_.end(); ++at)
    if (at->second.revokes) newest_first.emplace(at->second.dot, at);
  size_t bytes = 0;
  for (const auto& [dot, at] : newest_first) {
    bytes += at->first.user.size() + at->first.text.size() + kEntryOverheadBytes;
    if (bytes > bytes_kept && (stable.has(dot) || canary(Canary::unseen_revocation_pruned)))
      entries_.erase(at);
  }
}

}  // namespace atolldb::region
