#include "region/services/users/user_set.h"

#include <algorithm>
#include <bitset>
#include <set>

#include "crdt/base/canary.h"
#include "crdt/base/printable.h"
#include "crdt/encoding/digest.h"
#include "region/request/versioned.h"
#include "region/services/users/user_bucket.h"
#include "topology/revision.h"

namespace atolldb::region {

namespace {
constexpr uint8_t kUserSetVersion = 1;
constexpr size_t kDigestDigits = 12, kEntryOverheadBytes = 32;

struct StoredUsers {
  std::vector<UserDot> version;
  std::vector<UserEntry> entries;
  void fields(auto& io) { io(version, entries); }
};

size_t bucket_of_user(BytesView name) { return crdt::hash_of("users", name).low % UserSet::kBuckets; }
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

const UserBucket& UserSet::bucket(size_t index) const {
  static const UserBucket kEmpty;
  return buckets_[index] ? *buckets_[index] : kEmpty;
}

UserBucket& UserSet::edit(size_t index) {
  if (!buckets_[index] || buckets_[index]->is_sealed) {
    auto copy = std::make_shared<UserBucket>();
    copy->entries = bucket(index).entries;
    buckets_[index] = std::move(copy);
  }
  return *buckets_[index];
}

void UserSet::seal() {
  for (const auto& one : buckets_)
    if (one && !one->is_sealed) one->seal();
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
    UserBucket& into = set.edit(bucket_of_user(entry.fact.name.user));
    if (!set.version_.has(entry.dot) || into.contains(entry))
      return {Errc::invalid, "a copy of the users has an entry that is repeated, or newer than the copy"};
    into.entries.emplace(entry.fact.name, entry);
  }
  set.seal();
  return set;
}

Bytes UserSet::encode_head(size_t entries) const {
  Bytes bytes = encode_versioned(kUserSetVersion, StoredUsers{version_.dots(), {}});
  bytes.pop_back();  // This byte is the empty array of entries.
  crdt::Writer(bytes).array(entries);
  return bytes;
}

size_t UserSet::encoded_size() const {
  size_t count = 0, size = 0;
  for (size_t i = 0; i < kBuckets; ++i) {
    size += bucket(i).encoded_entries.size();
    count += bucket(i).entries.size();
  }
  return encode_head(count).size() + size;
}

Bytes UserSet::encode(const Hashes& known) const {
  std::vector<BytesView> parts;
  size_t count = 0, size = 0;
  for (size_t i = 0; i < kBuckets; ++i) {
    if (i < known.size() && known[i] == bucket(i).hash) continue;
    size += parts.emplace_back(bucket(i).encoded_entries).size();
    count += bucket(i).entries.size();
  }
  Bytes bytes = encode_head(count);
  bytes.reserve(bytes.size() + size);
  for (const BytesView part : parts) bytes += part;
  return bytes;
}

UserSet::Hashes UserSet::hashes() const {
  Hashes all(kBuckets);
  for (size_t i = 0; i < kBuckets; ++i) all[i] = bucket(i).hash;
  return all;
}

bool UserSet::complete_from(const UserSet& other, const Hashes& wanted) {
  for (size_t i = 0; i < kBuckets && i < wanted.size(); ++i)
    if (other.bucket(i).hash == wanted[i]) buckets_[i] = other.buckets_[i];
  return hashes() == wanted;
}

std::string UserSet::digest() const {
  const Bytes dots = encode_versioned(kUserSetVersion, StoredUsers{version_.dots(), {}});
  return hex_word(crdt::hash_of("users", dots).low).substr(0, kDigestDigits);
}

AccessRules UserSet::rules_unlike(const UserSet& other) const {
  std::vector<UserFact> facts;
  for (size_t i = 0; i < kBuckets; ++i)
    if (bucket(i).hash != other.bucket(i).hash)
      for (const UserEntry* winner : bucket(i).winners) facts.push_back(winner->fact);
  return rules_of_facts(facts);
}

bool UserSet::has_entries_of(FactKind kind) const {
  for (size_t i = 0; i < kBuckets; ++i)
    for (const auto& [name, entry] : bucket(i).entries)
      if (name.kind == kind) return true;
  return false;
}

bool UserSet::takes_far_plain() const { return bucket(bucket_of_user("")).holds({"", FactKind::far_plain}); }

Bytes UserSet::encode_list(const std::vector<Bytes>& names) const {
  std::bitset<kBuckets> named;
  for (const Bytes& name : names) named.set(bucket_of_user(name));
  std::vector<BytesView> facts;
  size_t count = 0;
  for (size_t i = 0; i < kBuckets; ++i) {
    if (!names.empty() && !named[i]) continue;
    facts.emplace_back(bucket(i).encoded_winners);
    count += bucket(i).winners.size();
  }
  return list_of_encoded_facts(count, facts);
}

std::string UserSet::inviter_of(BytesView key) const {
  FactName secret{kDefaultUser, FactKind::secret, kNoSecret};
  if (key != topology::kAnonymousInviter) {
    secret = {"", FactKind::secret, Bytes(kCurveSecret).append(key)};
    for (size_t i = 0; i < kBuckets; ++i)
      for (const UserEntry* winner : bucket(i).keys)
        if (winner->fact.name.text == secret.text) secret.user = winner->fact.name.user;
  }
  const std::string& user = secret.user;
  const std::set<FactName> needed{secret, FactName{user}, FactName{user, FactKind::enabled},
                                  FactName{user, FactKind::may, "operate"}};
  StoredUsers grants;
  for (const UserEntry* winner : bucket(bucket_of_user(user)).winners)
    if (needed.contains(winner->fact.name)) grants.version.push_back(winner->dot);
  if (grants.version.empty()) return std::string(key);
  // The highest counter comes first, so that the answer of a lagging node sorts before newer answers.
  return std::string(key) + " " + hex_word(grants.version.back().counter) +
         hex_word(crdt::hash_of("users", encode_versioned(kUserSetVersion, grants)).low);
}

// Returns the users who have a key or certificate that the change adds, unless the change takes it from them.
std::map<BytesView, BytesView> UserSet::owners_of_added_keys(const UserChange& change) const {
  std::set<FactName> removed;
  for (const UserFact& fact : change.removed) removed.insert(fact.name);
  std::set<BytesView> added;
  for (const auto& [name, value] : change.added)
    if (name.kind == FactKind::secret && identifies_user(name.text)) added.insert(name.text);
  std::map<BytesView, BytesView> owners;
  for (size_t i = 0; i < kBuckets && !added.empty(); ++i)
    for (const UserEntry* winner : bucket(i).keys)
      if (const FactName& name = winner->fact.name;
          added.contains(name.text) && !removed.contains(name) && !removed.contains({name.user}))
        owners.emplace(name.text, name.user);
  return owners;
}

Status UserSet::check(const UserChange& change) const {
  std::map<BytesView, BytesView> owners = owners_of_added_keys(change);
  std::set<BytesView> created;
  for (const auto& [name, value] : change.added) {
    if (name.kind == FactKind::exists && name.user.starts_with(kRootPrefix))
      return {Errc::invalid, "names that begin with root@ stand for root on a node; choose another name"};
    if (name.kind == FactKind::exists) created.insert(name.user);
    if (!name.user.empty() && !created.contains(name.user) &&
        !bucket(bucket_of_user(name.user)).holds({name.user}))
      return {Errc::not_found,
              "the user " + printable(name.user) + " was removed meanwhile; nothing was changed"};
    if (name.kind != FactKind::secret || !identifies_user(name.text)) continue;
    if (const BytesView owner = owners.emplace(name.text, name.user).first->second; owner != name.user)
      return {Errc::invalid, "this key or certificate belongs to the user " + printable(owner) + " already"};
  }
  return ok();
}

void UserSet::grant(const UserFact& fact, uint64_t actor) {
  UserBucket& own = edit(bucket_of_user(fact.name.user));
  for (auto [at, end] = own.entries.equal_range(fact.name); at != end;)
    at = at->second.revokes ? std::next(at) : own.entries.erase(at);
  own.entries.emplace(fact.name,
                      UserEntry{fact, version_.issue(actor), false, own.revocations_of(fact.name)});
}

void UserSet::revoke(const UserFact& fact, uint64_t actor) {
  const FactName& name = fact.name;
  UserBucket& own = edit(bucket_of_user(name.user));
  own.entries.erase(name);
  if (name.kind == FactKind::exists)
    own.entries.erase(own.entries.lower_bound(name), own.entries.lower_bound({name.user + '\0'}));
  if (gives_access(name.kind)) own.entries.emplace(name, UserEntry{fact, version_.issue(actor), true});
}

void UserSet::apply(const UserChange& change, uint64_t actor) {
  version_.issue(actor);  // A change that adds no entry needs a new version, too.
  for (const UserFact& fact : change.removed) revoke(fact, actor);
  for (const UserFact& fact : change.added) grant(fact, actor);
  seal();
}

void UserSet::merge(const UserSet& other) {
  for (size_t i = 0; i < kBuckets; ++i) {
    const UserBucket& theirs = other.bucket(i);
    if (theirs.hash == bucket(i).hash) continue;
    UserBucket& own = edit(i);
    std::erase_if(own.entries, [&](const auto& one) {
      return other.version_.has(one.second.dot) && !theirs.contains(one.second);
    });
    for (const auto& one : theirs.entries)
      if (!version_.has(one.second.dot)) own.entries.insert(one);
  }
  version_.add(other.version_.dots());
  seal();
}

void UserSet::prune(const UsersVersion& stable, uint64_t actor, size_t bytes_kept) {
  version_.issue(actor);
  const UserSet before = *this;  // The pointers below refer to this copy.
  std::vector<std::pair<UserDot, const FactName*>> revoked;
  for (size_t i = 0; i < kBuckets; ++i) {
    const UserBucket& old = before.bucket(i);
    for (const UserEntry* entry : old.revocations) revoked.emplace_back(entry->dot, &entry->fact.name);
    if (old.has_lost_grants)
      std::erase_if(edit(i).entries,
                    [&](const auto& one) { return !one.second.revokes && !old.counts(one.second); });
  }
  std::ranges::sort(revoked, [](const auto& a, const auto& b) { return a.first > b.first; });
  size_t bytes = 0;
  for (const auto& [dot, name] : revoked) {
    bytes += name->user.size() + name->text.size() + kEntryOverheadBytes;
    if (bytes <= bytes_kept || !(stable.has(dot) || canary("unseen_revocation_pruned"))) continue;
    auto& entries = edit(bucket_of_user(name->user)).entries;
    for (auto [at, end] = entries.equal_range(*name); at != end;)
      at = at->second.dot == dot ? entries.erase(at) : std::next(at);
  }
  seal();
}

}  // namespace atolldb::region
