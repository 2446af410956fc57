#pragma once
// Tells the other replicas which updates are committed, and which deltas nobody needs any more
// (docs/internals/replication.md, rule 7). Only changes are reported, because whole version vectors grow with
// the number of regions, and every region's updates change them. In steady operation, the node streams
// carry the commits (rule 72), and a Progress only trims the backlog and makes up for lost messages.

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
  void note_committed(const Actor& actor, bool is_streamed = false) {
    (is_streamed ? unreported_.any_streamed : unreported_.any_unstreamed) = true;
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
  // Notes that a conditional write was applied. Unless its commit is streamed, the report goes out early.
  void note_carried_out(const Dot& dot, size_t bytes, bool is_streamed = false) {
    unsynced_outcomes_.emplace_back(term_.node.store.log_end(), dot);
    if (is_streamed) return;
    ++unreported_.writes;
    unreported_.bytes += bytes;
  }
  void note_acknowledged() { acknowledged_ = true; }
  // Notes for the next report that this region has caught up with a later watermark of another (rule 18).
  void note_covered() { covered_ = true; }

  bool idle() const {
    return actors_.empty() && !acknowledged_ && !covered_ && !term_.partition.remote.has_news();
  }
  // Returns when the coordinator's next tick is due. That is later than now only if news waits for a later
  // report, and this node has many busy partitions. With `has_requests`, timeouts have to be watched.
  Instant next_tick(bool has_requests) const;
  void tick();

 private:
  struct Unreported {
    size_t writes = 0, bytes = 0;
    bool any_streamed = false, any_unstreamed = false;
  };

  void note_changed(const Actor& actor) {
    const Actor* at = std::ranges::lower_bound(actors_, actor);
    if (at == actors_.end() || *at != actor) actors_.insert(at, actor);
  }
  void forget_synced_outcomes();
  crdt::DotSet applied_here() const;
  bool is_all_streamed() const {
    return unreported_.any_streamed && !unreported_.any_unstreamed && !covered_;
  }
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
  Unreported unreported_;     // the commits since the last report
  Instant told_{INT64_MIN / 2}, confirmed_at_{INT64_MIN / 2}, ticked_{INT64_MIN / 2};
};

}  // namespace atolldb::region
