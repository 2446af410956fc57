#pragma once
// A *verdict* is the decision whether a conditional write takes effect, and its *outcome* is the update that
// results from applying it. An election gives a verdict to each uncommitted conditional write that it finds
// (docs/internals/replication.md, rules 5 and 12). Until W replicas have all these verdicts, the coordinator
// is *closed*: it accepts no update, applies no verdict, and sends no Progress. Each of these three events
// therefore proves that every later coordinator knows the verdicts. The closed phase also waits for the
// outcomes that the election finds, and for every update that may be an outcome.
//
// An outcome that travels through another region loses its epoch. A coordinator that has given verdicts
// therefore writes an *opening*, an update without effect, and applies no verdict before W replicas have the
// opening. Term owns this object.

#include <optional>
#include <set>
#include <vector>

#include "crdt/deltas/delta.h"
#include "region/core/formats/entry.h"
#include "region/core/quorum/quorum.h"

namespace atolldb::region {

class Verdicts {
 public:
  Verdicts(const NodeState& node, Work& work, Partition& partition, Quorum& quorum, const Epoch& epoch)
      : node_(node), work_(work), partition_(partition), quorum_(quorum), epoch_(epoch) {}

  // Decides each pending conditional write again under this epoch. Returns false if the store has no room.
  bool judge_all();
  // Cancels a conditional write that arrives after the election. Such a write was never committed.
  void judge_late(Entry& entry, const crdt::Delta& delta) const;

  // Begins the closed phase, which lasts until all_held(): W replicas have the election's decisions.
  void begin();
  bool all_held() const;
  // Stops tracking the updates that W replicas have. They count as replicated from then on.
  void forget_held();
  // Records that the coordinator has acted on all_held(). Requires: all_held().
  void note_all_held();
  // Returns whether note_all_held() was called since begin(), or begin() found no verdict.
  bool all_were_held() const { return said_held_; }
  // Returns whether the election waits for updates that replicas may need an anti-entropy sync to get.
  bool waits_for_exchange() const;
  // Returns the key on which the coordinator must now write its no-op update (the opening), or nullptr.
  const Key* opening_due() const;
  void note_opening(const Dot& dot) { opening_ = dot; }
  // Returns whether the coordinator may apply conditional writes and tell replicas what is committed.
  bool may_tell_outcomes() const;
  // Returns the writes that have waited for may_tell_outcomes(). Only the first call after that returns any.
  std::vector<Dot> take_released();
  bool has_released() const { return released_; }
  size_t missing() const;  // Counts the updates of the closed phase that fewer than W replicas have.

  // Returns whether this replica has applied the write, or has a decision on it from `judged` or later.
  bool has(const Dot& dot, const Epoch& judged) const;
  // Records that the replica has logged these conditional writes with this epoch's decisions.
  void note_acknowledged(Follower& follower, const crdt::DotSet& dots) const;
  // The replica has an empty or outdated disk, so its acknowledgements no longer count.
  void forget(Follower& follower) const { follower.judged.clear(); }
  // Resends the pending conditional writes that have left the backlog. They are in no version vector, so no
  // sync is started for them. Backs off while the replica does not acknowledge, because its disk may be full.
  void send_again(Follower& follower) const;

 private:
  std::set<Dot> never_committed() const;
  bool has_opened() const;

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  Quorum& quorum_;
  const Epoch epoch_;
  std::set<Dot> open_;  // conditional writes whose decisions may not have reached W replicas yet
  // This region's updates that the backlog no longer lists and that may not have reached W replicas. The
  // election waits for all of them, because rows do not record which updates were conditional.
  crdt::DotSet unlisted_;
  std::optional<Key> opening_key_;  // the key of the no-op update; set until W replicas have that update
  std::optional<Dot> opening_;
  bool said_held_ = true;
  bool released_ = true;
};

}  // namespace atolldb::region
