#pragma once
// Remembers for up to a second at which groups a node's transactions have met the locks of other
// transactions. This is only a hint for LockedGroups, so any group may be forgotten.

#include <set>

#include "crdt/base/key.h"
#include "crdt/base/time.h"

namespace atolldb::resp {

class BusyGroups {
 public:
  void add(KeyView group, Instant now) {
    if (now >= until_) {
      groups_.clear();
      until_ = now + Duration::seconds(1);
    }
    if (groups_.size() < kGroupsMax) groups_.emplace(group);
  }
  bool contains(KeyView group, Instant now) const { return now < until_ && groups_.contains(group); }

 private:
  static constexpr size_t kGroupsMax = 64;

  std::set<Key, KeyLess> groups_;
  Instant until_{INT64_MIN};
};

}  // namespace atolldb::resp
