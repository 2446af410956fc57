#pragma once
// What an update has to name and come behind (docs/internals/data-model.md, rule 14): of each key the updates
// of this region that write down what they overwrite unseen, for as long as a replica or a region may lack
// them. The update behind them voids the same values and says nothing of them: whoever had that one alone,
// and could not get the others any more, would have lost them without a record.
//
// Not all updates of an actor are ordered: a replica that was away for longer than the log reaches could then
// acknowledge nothing before a complete exchange has ended.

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
  // `after`: those that it names itself, and that need not be named beside it any more. `sendable`: what
  // still leaves as deltas. What does not, and was not confirmed, comes with a complete exchange; it is kept
  // while there is little of it.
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
  // What another replica knows of it, of a bounded number of keys. No outbox here has these updates.
  void join(KeyView key, const crdt::DotSet& dots) {
    auto at = of_key_.find(key);
    if (at == of_key_.end()) at = of_key_.emplace(Key(key), crdt::DotSet()).first;
    at->second.join(dots);
    look_at_ = std::max(look_at_, 2 * of_key_.size());
  }
  // The key's updates that a replica or a region may still lack.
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
