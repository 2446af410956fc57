#pragma once
// Remembers a few groups for a short time. This is only a hint, so any group may be forgotten.

#include <algorithm>
#include <map>

#include "crdt/base/key.h"
#include "crdt/base/time.h"

namespace atolldb::resp {

class BusyGroups {
 public:
  explicit BusyGroups(Duration lifetime) : lifetime_(lifetime) {}

  void add(KeyView group, Instant now) {
    auto at = until_.find(group);
    if (at == until_.end()) {
      // The oldest entry makes room, because a lasting meeting renews its entries all the time.
      if (until_.size() == kGroupsMax)
        until_.erase(std::ranges::min_element(until_, {}, [](const auto& entry) { return entry.second; }));
      at = until_.emplace(group, now).first;
    }
    at->second = now + lifetime_;
  }
  bool contains(KeyView group, Instant now) const {
    const auto at = until_.find(group);
    return at != until_.end() && now < at->second;
  }

 private:
  static constexpr size_t kGroupsMax = 64;

  Duration lifetime_;
  std::map<Key, Instant, KeyLess> until_;
};

}  // namespace atolldb::resp
