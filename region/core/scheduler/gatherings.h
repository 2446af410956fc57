#pragma once
// Delays the next batch of a busy key in a stretched region for a moment after the previous batch's commit
// (docs/internals/replication.md, rule 23). The clients that the commit has answered send their next requests
// in that moment. Without it, they would just miss the batch, and wait for a whole further round trip.
// The delay ends early once this node's own clients have all returned. Its first half always stays, as the
// margin for the clients of other sites, which the commit before has answered. Owned by KeyLocks.

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <utility>

#include "crdt/base/key.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class Gatherings {
 public:
  // A batch has begun to commit an update of the keys. `connections` has an entry for each of its requests,
  // which is empty unless the client is connected to this node.
  void note_submitted(std::span<const KeyView> keys, std::span<const BytesView> connections, Instant now) {
    if (now >= next_cleanup_) {
      next_cleanup_ = now + kForgottenAfter;
      std::erase_if(keys_,
                    [now](const auto& one) { return now - one.second.commit->submitted > kForgottenAfter; });
      std::erase_if(absent_,
                    [now](const auto& one) { return now - one.second->submitted > kForgottenAfter; });
    }
    const auto commit = std::make_shared<Commit>();
    commit->submitted = now;
    commit->is_shared = connections.size() > 1;
    for (const KeyView key : keys) keys_.insert_or_assign(Key(key), Entry{commit, false});
    for (const BytesView connection : connections)
      if (!connection.empty() && std::exchange(absent_[Bytes(connection)], commit) != commit)
        ++commit->absent;
  }
  // Returns the end of the key's delay, if the commit begins one. `is_awaited` says that requests wait.
  std::optional<Instant> begin(KeyView key, bool is_awaited, Instant now) {
    const auto at = keys_.find(key);
    if (at == keys_.end() || at->second.has_begun) return std::nullopt;
    Commit& commit = *at->second.commit;
    const Duration delay = std::min(Duration{(now - commit.submitted).ns / kDelaysInCommit}, kDelayMax);
    if (delay < kDelayMin || !(is_awaited || commit.is_shared)) {
      keys_.erase(at);
      return std::nullopt;
    }
    at->second.has_begun = true;
    if (!commit.until) {
      commit.halfway = now + Duration{delay.ns / 2};
      commit.until = now + delay;
    }
    return commit.until;
  }
  // A connection has sent a request. Returns the new end of a delay that has waited only for this connection.
  std::optional<Instant> note_return(BytesView connection, Instant now) {
    const auto at = absent_.find(connection);
    if (at == absent_.end()) return std::nullopt;
    const std::shared_ptr<Commit> commit = at->second;
    std::optional<Instant>& until = commit->until;
    if (!until) return std::nullopt;
    absent_.erase(at);
    const Instant end = std::max(commit->halfway, now + kRestOfPipeline);
    if (--commit->absent > 0 || end >= *until) return std::nullopt;
    return until = end;
  }
  bool delays(KeyView key, Instant now) const {
    const auto at = keys_.find(key);
    return at != keys_.end() && at->second.has_begun && at->second.commit->until.value_or(now) > now;
  }
  bool empty() const { return keys_.empty(); }

 private:
  static constexpr int64_t kDelaysInCommit = 8;
  static constexpr Duration kDelayMin = Duration::millis(1), kDelayMax = Duration::millis(20);
  static constexpr Duration kRestOfPipeline{100'000};  // The last connection's further requests join, too.
  static constexpr Duration kForgottenAfter = Duration::seconds(2);

  struct Commit {
    Instant submitted, halfway;
    std::optional<Instant> until;
    size_t absent = 0;  // So many of the batch's connections have not returned.
    bool is_shared = false;
  };
  struct Entry {
    std::shared_ptr<Commit> commit;
    bool has_begun = false;
  };

  std::map<Key, Entry, KeyLess> keys_;
  std::map<Bytes, std::shared_ptr<Commit>, std::less<>> absent_;  // This has each connection's latest commit.
  Instant next_cleanup_{INT64_MIN};
};

}  // namespace atolldb::region
