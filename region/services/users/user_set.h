#pragma once
// The users of a cluster as a state-based CRDT in which revocations win (rule 61 of
// docs/internals/replication.md). tests/model/users_model.py is the executable specification.
//
// The state is an observed-remove set of grants and revocations with a version vector (Bieniusa et al., "An
// optimized conflict-free replicated set", 2012).
//
// Invariants:
// - A grant counts only if its author had seen every revocation of that fact, and every removal of that user.
// - An entry that was replaced never returns, because the version vector covers its dot.
// - Two sets with the same version vector are equal.
//
// The users are spread over buckets, which copies of a set share. A change, a merge and a comparison process
// only the buckets that differ.

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "region/services/users/user_requests.h"

namespace atolldb::region {

// Names an entry. The counter is a Lamport clock, and the actor is a random number of the entry's process.
struct UserDot {
  uint64_t counter = 0, actor = 0;
  friend auto operator<=>(const UserDot&, const UserDot&) = default;  // NOLINT(modernize-use-nullptr)
  void fields(auto& io) { io(counter, actor); }
};

class UsersVersion {
 public:
  bool empty() const { return counters_.empty(); }
  bool has(const UserDot& dot) const;
  bool covers(const UsersVersion& other) const;
  uint64_t highest() const { return highest_; }
  // Returns the latest dot of each actor.
  std::vector<UserDot> dots() const;
  void add(const std::vector<UserDot>& latest);
  UserDot issue(uint64_t actor);

 private:
  std::map<uint64_t, uint64_t> counters_;
  uint64_t highest_ = 0;
};

struct UserBucket;

class UserSet {
 public:
  static constexpr size_t kBytesMax = 4U << 20, kRevocationBytesKept = 1U << 20;
  static constexpr size_t kBuckets = 256;
  using Hashes = std::vector<uint64_t>;  // This has one hash for each bucket.

  // Returns a set that has seen no revocation. `actor` has to be a fresh random number.
  static UserSet founded(const AccessRules& rules, uint64_t actor);
  // Fails with Errc::invalid.
  static Result<UserSet> decode(BytesView bytes);
  // Leaves out the buckets whose hashes the reader has named in `known`.
  Bytes encode(const Hashes& known = {}) const;
  size_t encoded_size() const;
  Hashes hashes() const;
  // Takes the buckets that encode() has left out from `other`. Returns whether the set now has `wanted`.
  bool complete_from(const UserSet& other, const Hashes& wanted);

  // Returns whether the cluster keeps its users. That stays true when the last user is removed.
  bool is_founded() const { return !version_.empty(); }
  const UsersVersion& version() const { return version_; }
  // Returns a short text by which operators compare the users of nodes.
  std::string digest() const;
  AccessRules rules() const { return rules_unlike({}); }
  // Returns the rules in the buckets that differ from those of `other`.
  AccessRules rules_unlike(const UserSet& other) const;
  // Returns whether any entry has this kind, even if the entry does not count.
  bool has_entries_of(FactKind kind) const;
  bool takes_far_plain() const;
  // Returns a list for decode_users() that has at least the named users, or all users if none is named.
  Bytes encode_list(const std::vector<Bytes>& names) const;
  // Returns the inviter that an invitation made with `key` records (rule 62). If a user has the key, a blank
  // and a digest of the grants by which that user operates the cluster follow the key. A fact that is revoked
  // and granted again has a new dot, so an earlier digest does not return.
  std::string inviter_of(BytesView key) const;

  // Fails if the change does not fit the present users.
  Status check(const UserChange& change) const;
  void apply(const UserChange& change, uint64_t actor);
  void merge(const UserSet& other);
  // Drops the grants that have lost, and those of the oldest revocations beyond `bytes_kept` that `stable`
  // covers. All nodes must have seen `stable`, and this set must have all that they wrote before they saw it.
  void prune(const UsersVersion& stable, uint64_t actor, size_t bytes_kept = kRevocationBytesKept);

 private:
  const UserBucket& bucket(size_t index) const;
  // Returns a bucket that no other set shares. Each public function calls seal() after its changes.
  UserBucket& edit(size_t index);
  void seal();
  Bytes encode_head(size_t entries) const;
  std::map<BytesView, BytesView> owners_of_added_keys(const UserChange& change) const;
  void grant(const UserFact& fact, uint64_t actor);
  void revoke(const UserFact& fact, uint64_t actor);

  UsersVersion version_;
  std::array<std::shared_ptr<UserBucket>, kBuckets> buckets_;  // An empty bucket may be null.
};

}  // namespace atolldb::region
