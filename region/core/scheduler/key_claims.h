#pragma once
// Records which requests have or await which keys of a partition (docs/internals/replication.md, rule 49).
// KeyLocks decides whom a claim blocks. A request on one key needs a claim only if it pauses or holds its
// key.
//
// Invariants:
// - KeyClaims lists exactly the claims whose state is not `unlisted`, and outlives all claims.
// - A claim lies in one group, unless it is wide (placement.h). It names at most kKeysMax keys, or else
//   covers its whole scope.

#include <algorithm>
#include <optional>
#include <set>
#include <unordered_map>
#include <utility>
#include <vector>

#include "crdt/base/placement.h"

namespace atolldb::region {

class KeyClaims;

class KeyClaim {
 public:
  // This bounds the work of listing and checking a claim in one event.
  static constexpr size_t kKeysMax = 4'096;  // counted by key_weight()
  enum class State : uint8_t {
    unlisted,
    waiting,   // The request has a place in the order of each key, under `ticket`.
    running,   // The request has paused.
    held,      // The transaction `holder` has locked the keys until its next request.
    pending,   // The update `dot` has read the keys, and is not applied yet.
    prepared,  // A transaction across groups has prepared an update of the keys (commit_records.h).
  };

  // `home` is the key in whose queue the request waits.
  KeyClaim(KeyClaims& all, KeyView home, bool is_wide = false) : all_(all), home_(home), is_wide_(is_wide) {
    add(home);
  }
  ~KeyClaim() { set_state(State::unlisted); }
  KeyClaim(const KeyClaim&) = delete;
  KeyClaim& operator=(const KeyClaim&) = delete;

  const Key& home() const { return home_; }
  UpdateScope scope() const { return {home_, is_wide_}; }
  // Returns a key of a wide claim that lies outside the group of home(), if the claim has had one.
  const std::optional<Key>& outsider() const { return outsider_; }
  const std::set<Key, KeyLess>& keys() const { return keys_; }  // This is empty if is_whole().
  bool is_whole() const { return keys_.empty(); }
  bool has_several() const { return keys_.size() != 1; }
  // Adds the key, or the whole group if there are too many keys.
  void add(KeyView key);
  void add_whole_group();
  void add_keys_of(const KeyClaim& other);
  State state() const { return state_; }
  void set_state(State state);

  uint64_t ticket = 0;
  Bytes holder;
  NodeNumber sender{};  // This node has forwarded the holder's request, or it is 0.
  Dot dot;
  bool blocks_reads = false;
  // The claim's draft has seen a key alive that may expire at this time. That expiry waits until the draft's
  // update is applied, and so do the reads that could see it.
  uint64_t expires_ms = UINT64_MAX;
  // The holder has committed a draft that began at this time, and has further commands. Otherwise this is 0.
  uint64_t drafted_ms = 0;
  mutable bool has_met_arrival = false;  // An update from elsewhere has been offered for a prepared key.
  std::optional<Key> busy_key;  // This key was busy at the latest check, so the next check begins with it.

 private:
  KeyClaims& all_;
  const Key home_;
  const bool is_wide_;
  std::optional<Key> outsider_;
  std::set<Key, KeyLess> keys_;
  size_t weight_ = 0;
  State state_ = State::unlisted;
};

class KeyClaims {
 public:
  explicit KeyClaims(const Placement& placement) : placement_(placement) {}

  bool empty() const { return listed_.empty(); }
  // These return whether `test` accepts a claim on the key, or on any key of the scope.
  template <typename Test>
  bool any_on(KeyView key, const Test& test) const {
    if (empty()) return false;
    const auto at = by_key_.find(key);
    const auto accepts = [&](const KeyClaim* claim) { return test(*claim); };
    return (at != by_key_.end() && std::ranges::any_of(at->second, accepts)) || any_of(whole_, {key}, test);
  }
  template <typename Test>
  bool any_in(const UpdateScope& scope, const Test& test) const {
    return any_of(listed_, scope, test);
  }
  template <typename Test>
  bool any(const Test& test) const {
    return std::ranges::any_of(listed_, [&](const KeyClaim* claim) { return test(*claim); });
  }
  bool has_prepared_before(uint64_t ticket) const {
    return std::ranges::any_of(listed_, [ticket](const KeyClaim* claim) {
      return claim->state() == KeyClaim::State::prepared && claim->ticket < ticket;
    });
  }
  bool has(KeyView key, KeyClaim::State state) const {
    return any_on(key, [state](const KeyClaim& claim) { return claim.state() == state; });
  }

  // A key may have become free, so the waiting requests have to be checked again.
  bool has_freed = false;

 private:
  friend class KeyClaim;
  using List = std::vector<const KeyClaim*>;

  template <typename Test>
  bool any_of(const List& claims, const UpdateScope& scope, const Test& test) const {
    return std::ranges::any_of(
        claims, [&](const KeyClaim* claim) { return overlaps(*claim, scope) && test(*claim); });
  }
  bool overlaps(const KeyClaim& claim, const UpdateScope& scope) const;
  void list(const KeyClaim& claim);
  void unlist(const KeyClaim& claim);

  const Placement placement_;
  List listed_, whole_;
  std::unordered_map<Key, List, KeyHash, KeyEqual> by_key_;
};

}  // namespace atolldb::region
