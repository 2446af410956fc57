#pragma once
// The verdicts that an election gives to the uncommitted conditional writes that it finds
// (docs/internals/replication.md, rules 5 and 12). The coordinator is *closed* until W replicas have all
// these verdicts: no update enters, no verdict is applied, and no Progress is sent. Each of these three
// events therefore proves that every later coordinator knows this election's verdicts. The outcomes that the
// election finds count among its verdicts, and so does every update that may be an outcome.
//
// An outcome that travels through another region loses its epoch. A coordinator that has given verdicts
// therefore writes an *opening*, an update without effect, and applies no verdict before W replicas have the
// opening. Term owns this object.

#include <optional>
#include <set>
#include <vector>

#include "crdt/deltas/delta.h"
#include "region/core/formats/verdict.h"
#include "region/core/quorum/quorum.h"

namespace atolldb::region {

class Verdicts {
 public:
  Verdicts(const NodeState& node, Work& work, Partition& partition, Quorum& quorum, const Epoch& epoch)
      : node_(node), work_(work), partition_(partition), quorum_(quorum), epoch_(epoch) {}

  // Gives each pending conditional write a verdict of this epoch. Returns false if there is no room.
  bool judge_all();
  // Supersedes a pending write that arrives after the election. Such a write was never committed.
  void judge_late(Entry& entry, const crdt::Delta& delta) const;

  // Begins the closed phase. all_held() then returns whether W replicas have the found or given verdicts.
  void begin();
  bool all_held() const;
  // Stops tracking the verdicts and the opening that W replicas have. They count as held from then on.
  void forget_held();
  // Records that the coordinator has acted on all_held(). Requires: all_held().
  void note_all_held();
  // Returns whether note_all_held() was called since begin(), or begin() found no verdict.
  bool all_were_held() const { return said_held_; }
  // Returns whether the closed phase waits for updates that only a sync can bring to the other replicas.
  bool waits_for_exchange() const { return !unlisted_.empty(); }
  // Returns the key of the opening if the coordinator has to write the opening now, or nullptr.
  const Key* opening_due() const;
  void note_opening(const Dot& dot) { opening_ = dot; }
  // Returns whether the coordinator may apply verdicts and tell replicas what is committed.
  bool may_tell_outcomes() const;
  // Returns the writes that have waited for may_tell_outcomes(), once.
  std::vector<Dot> take_released();
  size_t missing() const;  // Counts the verdicts that too few replicas have.

  // Returns whether this replica has the write's outcome, or a verdict of `judged` or a later epoch.
  bool has(const Dot& dot, const Epoch& judged) const;
  // The replica has these writes with verdicts of this epoch.
  void note_acknowledged(Follower& follower, const crdt::DotSet& dots) const;
  // The replica has an empty or outdated disk, so its acknowledgements no longer count.
  void forget(Follower& follower) const { follower.judged.clear(); }
  // Resends the pending writes that have left the backlog. No sync brings them, as they are in no version
  // vector. Backs off while the replica does not acknowledge them, because its disk may be full.
  void send_again(Follower& follower) const;

 private:
  std::set<Dot> never_committed() const;
  bool has_opened() const;

  const NodeState& node_;
  Work& work_;
  Partition& partition_;
  Quorum& quorum_;
  const Epoch epoch_;
  std::set<Dot> open_;  // conditional writes whose verdicts W replicas may not have yet
  // Updates of this region that the backlog does not list and that W replicas may lack. Rows do not record
  // which of them were conditional.
  crdt::DotSet unlisted_;
  std::optional<Key> opening_key_;  // set until W replicas have the opening
  std::optional<Dot> opening_;
  bool said_held_ = true;
  bool released_ = true;
};

}  // namespace atolldb::region
