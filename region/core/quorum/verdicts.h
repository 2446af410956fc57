#pragma once
// The verdicts that a takeover gives to conditional writes that it finds uncommitted
// (docs/internals/replication.md, rules 5 and 12). The takeover is closed until W replicas have all of them:
// nothing enters, no verdict is carried out, and no Progress is sent. Each of these three therefore proves
// that every later coordinator knows this takeover's verdicts. The outcomes that the takeover finds count
// among its verdicts, and so does every update that may be one.
//
// An outcome that travels through another region loses its epoch. A takeover that has given verdicts
// therefore writes an *opening*, an update without effect, and carries nothing out before W replicas have it.
// Owned by Coordinator.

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

  // Gives each conditional write that waits a verdict of this epoch. False: there is no room for that.
  bool judge_all();
  // Supersedes a write that comes after the takeover: it was never committed. Requires: it waits for its
  // verdict.
  void judge_late(Entry& entry, const crdt::Delta& delta) const;

  // From here on all_held() tells whether W replicas have the verdicts that were found or given.
  void begin();
  bool all_held() const;
  // Stops tracking the verdicts and the opening that W replicas have. They count as held from then on.
  void forget_held();
  // Records that the coordinator has acted on all_held(). Requires: all_held().
  void note_all_held();
  // Whether note_all_held() was called since begin(), or begin() found no verdict.
  bool all_were_held() const { return said_held_; }
  // Whether too few replicas have updates that only an exchange can bring them.
  bool waits_for_exchange() const { return !unlisted_.empty(); }
  // Returns the key of the opening if the coordinator has to write the opening now, or nullptr.
  const Key* opening_due() const;
  void note_opening(const Dot& dot) { opening_ = dot; }
  // Whether the coordinator may carry out verdicts and tell replicas what is committed.
  bool may_tell_outcomes() const;
  // Returns the writes that have waited for may_tell_outcomes(), once.
  std::vector<Dot> take_released();
  size_t missing() const;  // verdicts that too few replicas have

  // Whether this replica has the write with a verdict of that epoch or a later one, or its outcome.
  bool has(const Dot& dot, const Epoch& judged) const;
  // The replica has these writes with verdicts of this epoch.
  void note_acknowledged(Follower& follower, const crdt::DotSet& dots) const;
  // The replica has lost its log.
  void forget(Follower& follower) const { follower.judged.clear(); }
  // Resends writes that wait and have left the outbox: no exchange brings them, for they are in no clock.
  // Backs off while the replica does not acknowledge them, because its disk may be full.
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
  // Updates of this region that the outbox does not list and that W replicas may lack. Rows do not record
  // which of them were conditional.
  crdt::DotSet unlisted_;
  std::optional<Key> opening_key_;  // set until W replicas have the opening
  std::optional<Dot> opening_;
  bool said_held_ = true;
  bool released_ = true;
};

}  // namespace atolldb::region
