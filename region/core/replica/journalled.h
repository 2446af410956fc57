#pragma once
// The updates that a key's next update has to name and follow (docs/internals/data-model.md, rule 14). These
// are the updates of this region that journal the values which they overwrite unseen, for as long as a
// replica or a region may lack them. The next update removes the same values without a record. A replica that
// got only that update, and could no longer get the earlier ones, would have lost the values silently.
//
// Not all updates of an actor are ordered, because a replica that was away for longer than the log reaches
// could then acknowledge nothing before a complete sync has ended.

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::region {

class Journalled {
 public:
  // Adds an update. It replaces the updates in `after`, which it names itself. `sendable` has the updates
  // that can still be sent as deltas. Any other unconfirmed update travels with a complete sync, and is kept
  // here only while there are few keys.
  void note(KeyView key, const Dot& dot, const crdt::DotSet& after, const crdt::DotSet& sendable) {
    if (of_key_.size() >= look_at_) {
      std::erase_if(of_key_, [&](const auto& one) { return !sendable.intersects(one.second); });
      look_at_ = std::max(kFew, 2 * of_key_.size());
    }
    auto at = of_key_.find(key);
    if (at == of_key_.end()) at = of_key_.emplace(Key(key), crdt::DotSet()).first;
    if (!after.empty()) at->second.subtract(after);
    at->second.insert(dot);
  }
  // Adds what another replica has listed, for a bounded number of keys. The backlog here lacks these updates.
  void join(KeyView key, const crdt::DotSet& dots) {
    auto at = of_key_.find(key);
    if (at == of_key_.end()) at = of_key_.emplace(Key(key), crdt::DotSet()).first;
    at->second.join(dots);
    look_at_ = std::max(look_at_, 2 * of_key_.size());
  }
  // Returns the key's updates that a replica or a region may still lack.
  crdt::DotSet unconfirmed(KeyView key, const crdt::DotSet& confirmed) const {
    crdt::DotSet dots;
    if (const auto at = of_key_.find(key); at != of_key_.end()) (dots = at->second).subtract(confirmed);
    return dots;
  }
  // Forgets the key's confirmed updates. Returns the remaining updates, or nullptr if none remain.
  const crdt::DotSet* prune(KeyView key, const crdt::DotSet& confirmed) {
    const auto at = of_key_.empty() ? of_key_.end() : of_key_.find(key);
    if (at == of_key_.end()) return nullptr;
    at->second.subtract(confirmed);
    if (!at->second.empty()) return &at->second;
    of_key_.erase(at);
    return nullptr;
  }
  const std::map<Key, crdt::DotSet, KeyLess>& all() const { return of_key_; }
  void clear() { of_key_.clear(); }

 private:
  static constexpr size_t kFew = 1'000;
  std::map<Key, crdt::DotSet, KeyLess> of_key_;
  size_t look_at_ = kFew;
};

}  // namespace atolldb::region
