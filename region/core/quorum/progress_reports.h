#pragma once
// Tells the other replicas which updates are committed, and which deltas nobody needs any more
// (docs/internals/replication.md, rule 7). Only changes are reported, because whole version vectors grow with
// the number of regions, and every region's updates change them.

#include <algorithm>
#include <deque>
#include <utility>

#include "crdt/base/small_vector.h"
#include "region/core/quorum/term.h"

namespace atolldb::region {

class ProgressReports {
 public:
  explicit ProgressReports(Term& term) : term_(term) {}

  // Notes for the next report that updates of this actor are committed, and notifies other regions' streams.
  void note_committed(const Actor& actor) {
    note_changed(actor);
    if (term_.node.has_other_regions())
      term_.work.effects.for_streams().committed.emplace(term_.partition.id,
                                                         term_.node.region_of(actor.node));
  }
  void note_committed(const crdt::DotSet& dots) {
    for (const auto& entry : dots.entries()) note_committed(entry.actor);
  }
  // Reports this actor's committed updates again, because a replica has missed an earlier report.
  void repeat(const Actor& actor) { note_changed(actor); }
  // Notes that a conditional write was applied. The report goes out early, as replicas need it to apply it.
  void note_carried_out(const Dot& dot, size_t bytes) {
    ++unreported_.writes;
    unreported_.bytes += bytes;
    unsynced_outcomes_.emplace_back(term_.node.store.log_end(), dot);
  }
  void note_acknowledged() { acknowledged_ = true; }
  // Notes for the next report that this region has caught up with a later watermark of another (rule 18).
  void note_covered() { covered_ = true; }

  bool idle() const {
    return actors_.empty() && !acknowledged_ && !covered_ && !term_.partition.remote.has_news();
  }
  // Returns whether news waits for a later report, and this node has so many busy partitions that the
  // coordinator should not tick just for that news. A tick is due at least every 100 ms.
  bool can_skip_tick() const;
  void tick();

 private:
  struct Unreported {
    size_t writes = 0, bytes = 0;
  };

  void note_changed(const Actor& actor) {
    const Actor* at = std::ranges::lower_bound(actors_, actor);
    if (at == actors_.end() || *at != actor) actors_.insert(at, actor);
  }
  void forget_synced_outcomes();
  crdt::DotSet applied_here() const;
  Duration interval() const;
  Duration pause() const;
  void confirm();
  void count_applied(const crdt::DotSet& here);

  Term& term_;
  SmallVector<Actor, 2> actors_;  // sorted; their updates have made progress since the last report
  // Applied conditional writes that a power loss would undo, each with the log position that must be synced.
  std::deque<std::pair<storage::LogPosition, Dot>> unsynced_outcomes_;
  bool covered_ = false;
  bool acknowledged_ = true;  // More updates may have reached all replicas since the last report.
  Unreported unreported_;     // the conditional writes that were applied since the last report
  Instant told_{INT64_MIN / 2}, confirmed_at_{INT64_MIN / 2}, ticked_{INT64_MIN / 2};
};

}  // namespace atolldb::region
