#pragma once
// Tracks the updates that every replica must merge before a key's next update (docs/internals/data-model.md,
// rule 14). These are the updates of this region that save overwritten siblings in the conflict journal, for
// as long as a replica or region may lack them. The next update removes the same siblings without saving
// them. A replica that got only that update, and could no longer get the earlier ones, would lose the
// siblings silently.
//
// Ordering all updates of an actor would be too strict: a replica whose missed updates have left the log
// could then acknowledge nothing until a full anti-entropy sync has ended.

#include <algorithm>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/ids.h"
#include "crdt/base/key.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::region {

class Journalled {
 public:
  // Adds an update, and drops the updates in `after`, because the new update already depends on them.
  // `sendable` has the updates that can still be sent as deltas. Any other update can only travel with a full
  // sync, and is kept here only while there are few keys.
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
  // Adds updates that a sync has listed, for a bounded number of keys. The local backlog lacks them.
  void join(KeyView key, const crdt::DotSet& dots) {
    auto at = of_key_.find(key);
    if (at == of_key_.end()) at = of_key_.emplace(Key(key), crdt::DotSet()).first;
    at->second.join(dots);
    look_at_ = std::max(look_at_, 2 * of_key_.size());
  }
  // Returns the key's updates that a replica or a region may still lack.
  crdt::DotSet unconfirmed(KeyView key, const crdt::DotSet& confirmed) const {
    crdt::DotSet dots;
    if (const auto at = of_key_.find(key); at != of_key_.end()) dots = at->second;
    if (const crdt::DotSet* shared = of_head(key)) dots.join(*shared);
    if (!dots.empty()) dots.subtract(confirmed);
    return dots;
  }
  // Forgets the key's updates that all replicas and regions have. Returns the rest, or nullptr if none.
  const crdt::DotSet* prune(KeyView key, const crdt::DotSet& confirmed) {
    if (const crdt::DotSet* shared = of_head(key)) of_key_[Key(key)].join(*shared);
    const auto at = of_key_.empty() ? of_key_.end() : of_key_.find(key);
    if (at == of_key_.end()) return nullptr;
    at->second.subtract(confirmed);
    if (!at->second.empty()) return &at->second;
    of_key_.erase(at);
    return nullptr;
  }
  // Lists up to `keys_max` keys for a sync, with at most that weight. A long key that does not fit is listed
  // by its head, and its updates then precede those of all keys with that head. Nodes before 0.6 need whole
  // keys.
  std::vector<std::pair<KeyView, crdt::DotSet>> list(size_t keys_max) const {
    std::vector<std::pair<KeyView, crdt::DotSet>> out;
    size_t spare = keys_max - std::min(keys_max, of_key_.size());
    for (const auto& [key, dots] : of_key_) {
      if (out.size() == keys_max) break;
      const size_t excess = key_weight(key) - 1;
      out.emplace_back(excess <= spare ? KeyView(key) : head_of(key), dots);
      if (excess <= spare) spare -= excess;
    }
    return out;
  }
  const std::map<Key, crdt::DotSet, KeyLess>& all() const { return of_key_; }
  void clear() { of_key_.clear(); }

 private:
  static KeyView head_of(KeyView key) { return {key.bytes().substr(0, kShortKeyBytesMax), key.database()}; }
  const crdt::DotSet* of_head(KeyView key) const {
    const auto at = is_long(key) ? of_key_.find(head_of(key)) : of_key_.end();
    return at != of_key_.end() ? &at->second : nullptr;
  }

  static constexpr size_t kFew = 1'000;
  std::map<Key, crdt::DotSet, KeyLess> of_key_;
  size_t look_at_ = kFew;
};

}  // namespace atolldb::region
