#pragma once
// Postpones the copies of large keys that keep changing, so that one such key takes at most about a fifth of
// the time. A key that has stopped changing is due within a second.

#include <algorithm>
#include <cstdint>
#include <map>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/time.h"

namespace atolldb::tools::migration {

class LargeKeys {
 public:
  void note_copy(const Bytes& name, Duration cost, Instant now) {
    Large& large = keys_[name];
    large.rests_until = now + cost * 4;
    large.quiet_for = std::clamp(cost, Duration::millis(100), Duration::seconds(1));
  }

  // Takes the postponed keys out of `changed`, and adds the keys that are due. The changes were made after
  // `since`. With `hurries`, every key is due.
  void sort_out(std::vector<Bytes>& changed, Instant since, Instant now, bool hurries) {
    std::erase_if(changed, [&](const Bytes& name) {
      const auto found = keys_.find(name);
      if (found == keys_.end()) return false;
      found->second.changed_at = now;
      found->second.stale_since = std::min(found->second.stale_since, since);
      return true;
    });
    for (auto at = keys_.begin(); at != keys_.end();) {
      const Large& large = at->second;
      const bool is_over = hurries || now >= large.rests_until ||
                           (large.is_stale() && now >= large.changed_at + large.quiet_for);
      if (is_over && large.is_stale()) changed.push_back(at->first);
      at = is_over ? keys_.erase(at) : std::next(at);
    }
  }

  uint64_t postponed() const {
    return std::ranges::count_if(keys_, [](const auto& key) { return key.second.is_stale(); });
  }
  // Returns the time up to which no postponed key lacks a change.
  Instant complete_until() const {
    Instant until = Instant::never();
    for (const auto& key : keys_) until = std::min(until, key.second.stale_since);
    return until;
  }

 private:
  struct Large {
    Instant rests_until, changed_at, stale_since = Instant::never();
    Duration quiet_for;

    bool is_stale() const { return stale_since != Instant::never(); }
  };

  std::map<Bytes, Large> keys_;
};

}  // namespace atolldb::tools::migration
