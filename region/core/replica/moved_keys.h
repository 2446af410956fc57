#pragma once
// A bounded set of the keys of one partition that moves have changed (rule 117). A sync carries these keys,
// because its rows do not tell the removal of a move from a delete.

#include <algorithm>
#include <cstdint>
#include <map>
#include <utility>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "region/core/formats/moved_key.h"

namespace atolldb::region {

class MovedKeys {
 public:
  static constexpr size_t kKeysMax = 4096;

  // If the set is full, a further key counts as any key. The keys of `finished` updates may be dropped.
  void add(MovedKey key, const crdt::DotSet& finished = {}) {
    if (++added_ > std::max(kAddsBetweenPrunings, latest_.size() / 2)) {
      added_ = 0;
      erase_if([&finished](const Dot& dot) { return finished.contains(dot); });
    }
    if (latest_.size() >= kKeysMax && !latest_.contains({key.hash, key.dot.actor}))
      key.hash = MovedKey::kAnyHash;
    MovedKey& latest = latest_[{key.hash, key.dot.actor}];
    if (key.dot.counter >= latest.dot.counter) latest = key;
  }

  // Returns whether any key has been erased.
  bool erase_if(const auto& selects) {
    return std::erase_if(latest_, [&](const auto& one) { return selects(one.second.dot); }) > 0;
  }

  // Appends the keys whose updates are not in `finished`.
  void list(std::vector<MovedKey>& out, const crdt::DotSet& finished = {}) const {
    for (const auto& [name, key] : latest_)
      if (!finished.contains(key.dot)) out.push_back(key);
  }

 private:
  static constexpr size_t kAddsBetweenPrunings = 16;

  std::map<std::pair<uint64_t, Actor>, MovedKey> latest_;
  size_t added_ = 0;
};

}  // namespace atolldb::region
