#pragma once
// Delays the next batch of a busy key in a stretched region for a moment after the previous batch's commit
// (docs/internals/replication.md, rule 23). The clients that the commit has answered send their next requests
// in that moment. Without it, they would just miss the batch, and wait for a whole further round trip.
// Owned by KeyLocks.

#include <algorithm>
#include <map>
#include <optional>

#include "crdt/base/key.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class Gatherings {
 public:
  // A batch has begun to commit an update of the key. `is_shared` says that it has several requests.
  void note_submitted(KeyView key, bool is_shared, Instant now) {
    if (now >= next_cleanup_) {
      next_cleanup_ = now + kForgottenAfter;
      std::erase_if(keys_, [now](const auto& one) { return now - one.second.submitted > kForgottenAfter; });
    }
    keys_.insert_or_assign(Key(key), Entry{now, is_shared, std::nullopt});
  }
  // Returns the end of the key's delay, if the commit begins one. `is_awaited` says that requests wait.
  std::optional<Instant> begin(KeyView key, bool is_awaited, Instant now) {
    const auto at = keys_.find(key);
    if (at == keys_.end() || at->second.until) return std::nullopt;
    const Duration delay = std::min(Duration{(now - at->second.submitted).ns / kDelaysInCommit}, kDelayMax);
    if (delay >= kDelayMin && (is_awaited || at->second.is_shared)) return at->second.until = now + delay;
    keys_.erase(at);
    return std::nullopt;
  }
  bool delays(KeyView key, Instant now) const {
    const auto at = keys_.find(key);
    return at != keys_.end() && at->second.until.value_or(now) > now;
  }
  bool empty() const { return keys_.empty(); }

 private:
  static constexpr int64_t kDelaysInCommit = 8;
  static constexpr Duration kDelayMin = Duration::millis(1), kDelayMax = Duration::millis(20);
  static constexpr Duration kForgottenAfter = Duration::seconds(2);

  struct Entry {
    Instant submitted;
    bool is_shared = false;
    std::optional<Instant> until;
  };

  std::map<Key, Entry, KeyLess> keys_;
  Instant next_cleanup_{INT64_MIN};
};

}  // namespace atolldb::region
