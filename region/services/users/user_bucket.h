#pragma once
// The entries of those users whose names have the same hash. Only UserSet uses this class.
//
// Invariant: a sealed bucket never changes, so copies of a set share it, also between threads.

#include <map>
#include <vector>

#include "region/services/users/user_set.h"

namespace atolldb::region {

struct UserEntry {
  UserFact fact;
  UserDot dot;
  bool revokes = false;
  std::vector<UserDot> after = {};  // A grant lists the revocations that it overrules.
  void fields(auto& io) { io(fact, dot, revokes, after); }
};

struct UserBucket {
  std::multimap<FactName, UserEntry> entries;

  // seal() derives these members from the entries.
  bool is_sealed = false, has_lost_grants = false;
  std::vector<const UserEntry*> winners, revocations;  // The winners have the order of their dots.
  std::vector<const UserEntry*> keys;                  // These winners are keys or certificates.
  Bytes encoded_entries, encoded_winners;              // These are the elements of arrays.
  uint64_t hash = 0;                                   // An empty bucket has the hash 0.

  void seal();
  std::vector<UserDot> revocations_of(const FactName& name) const;
  bool counts(const UserEntry& entry) const;
  bool holds(const FactName& name) const;
  bool contains(const UserEntry& entry) const;
};

}  // namespace atolldb::region
