#pragma once
// The keys that clients watch at the coordinators of this node (docs/internals/replication.md, rule 24).
//
// A watched key has a version, which no other key and no later state of this key gets from this process. A
// change of the key drops its entry, and so does lack of room: a watch holds only while its version is here.
// Forgetting is therefore always safe, and at worst makes a transaction start again.
//
// A transaction that works on more than its watched key claims that key. Until it releases the claim, no
// other transaction's watch on the key holds. If the key changes during a claim, watches that begin before
// the release never hold, since they may have seen a part of the transaction.

#include <cstdint>
#include <list>
#include <unordered_map>

#include "crdt/base/key.h"
#include "crdt/base/time.h"

namespace atolldb::region {

class Watches {
 public:
  static constexpr size_t kKeysMax = 100'000;                    // counted by key_weight()
  static constexpr Duration kKeptFor = Duration::seconds(3600);  // since the key's latest WATCH
  static constexpr Duration kClaimedFor = Duration::seconds(5);

  // Returns the key's version, or 0 for a watch that never holds.
  uint64_t begin(KeyView key, Instant now);
  // `claimant` names the asking transaction, and is empty if that claims nothing.
  bool holds(KeyView key, uint64_t version, BytesView claimant, Instant now) const;
  // Requires: holds() has just returned true.
  void claim(KeyView key, BytesView claimant, Instant now);
  void release(KeyView key, BytesView claimant);
  // Every write calls this, so it costs nothing where nobody watches.
  void note_change(KeyView key, Instant now) {
    if (!by_age_.empty()) invalidate(key, now);
  }
  size_t size() const { return by_age_.size(); }

 private:
  struct Watched {
    Key key;
    uint64_t version = 0;  // 0: the key has changed during the claim
    Instant watched_at;
    Bytes claimant;
    Instant claimed_until{INT64_MIN};
  };
  using Place = std::list<Watched>::iterator;

  void invalidate(KeyView key, Instant now);
  void drop(Place place);
  void drop_oldest(Instant now);

  std::list<Watched> by_age_;                                     // the latest WATCH is last
  std::unordered_map<KeyView, Place, KeyHash, KeyEqual> by_key_;  // views of the keys in the list
  size_t weight_ = 0;
  uint64_t last_version_ = 0;
};

}  // namespace atolldb::region
