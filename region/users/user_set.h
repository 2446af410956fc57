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

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "region/users/user_requests.h"

namespace atolldb::region {

// Names an entry. The counter is a Lamport clock, and the actor is a random number of the entry's process.
struct UserDot {
  uint64_t counter = 0, actor = 0;
  friend auto operator<=>(const UserDot&, const UserDot&) = default;  // NOLINT(modernize-use-nullptr)
};
template <typename Io>
void fields(Io& io, UserDot& dot) {
  io(dot.counter, dot.actor);
}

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

struct UserEntry {
  UserFact fact;
  UserDot dot;
  bool revokes = false;
  std::vector<UserDot> after = {};  // A grant lists the revocations that it overrules.
};

class UserSet {
 public:
  static constexpr size_t kBytesMax = 4U << 20, kRevocationBytesKept = 1U << 20;

  // Returns a set that has seen no revocation. `actor` has to be a fresh random number.
  static UserSet founded(const AccessRules& rules, uint64_t actor);
  // Fails with Errc::invalid.
  static Result<UserSet> decode(BytesView bytes);
  Bytes encode() const;

  // Returns whether the cluster keeps its users. That stays true when the last user is removed.
  bool is_founded() const { return !version_.empty(); }
  const UsersVersion& version() const { return version_; }
  // Returns a short text by which operators compare the users of nodes.
  std::string digest() const;
  AccessRules rules() const;

  // Fails if the change does not fit the present users.
  Status check(const UserChange& change) const;
  void apply(const UserChange& change, uint64_t actor);
  void merge(const UserSet& other);
  // Drops the grants that have lost, and those of the oldest revocations beyond `bytes_kept` that `stable`
  // covers. All nodes must have seen `stable`, and this set must have all that they wrote before they saw it.
  void prune(const UsersVersion& stable, uint64_t actor, size_t bytes_kept = kRevocationBytesKept);

 private:
  using Entries = std::multimap<FactName, UserEntry>;

  std::vector<UserDot> revocations_of(const FactName& name) const;
  bool counts(const UserEntry& entry) const;
  bool holds(const FactName& name) const;
  bool contains(const UserEntry& entry) const;
  void grant(const UserFact& fact, uint64_t actor);
  void revoke(const UserFact& fact, uint64_t actor);

  UsersVersion version_;
  Entries entries_;
};

}  // namespace atolldb::region
