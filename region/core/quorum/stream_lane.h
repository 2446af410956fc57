#pragma once
// One coordinator's share of the node streams (docs/internals/replication.md, rule 72). While the lane is
// *open*, new updates use up the room that the followers' windows had, and the Quorum's version vectors are
// left alone. Those vectors then understate what the replicas have, which is safe. Owned by Replicator.

#include <span>

#include "region/core/quorum/term.h"

namespace atolldb::region {

class StreamLane {
 public:
  explicit StreamLane(Term& term)
      : term_(term), route_{.epoch = term.epoch, .partition = term.partition.id} {}

  // Numbers the newest update of the backlog. Returns no copies if the partition is not in steady operation.
  std::span<const NodeStreams::Copy> add_newest(const Dot& dot);
  // Returns whether the lane has all followers that were up when it opened.
  bool has_all_followers() const { return has_all_followers_; }
  // Reports the commit in the node streams. Returns false if some replica needs a Progress to learn of it.
  bool report_commit(const Dot& dot);

  // Tells the followers' windows what was sent, and the Quorum which updates are complete.
  void close();
  // Closes the lane, and gives the Quorum all votes so far. It then counts the present updates itself.
  void release();
  // Gives the Quorum a vote on a released update. Requires: the lane is closed.
  void record(const StreamVote& vote);
  // Returns whether the Quorum has learned anything since the last call.
  bool take_news() { return std::exchange(has_news_, false); }
  bool is_idle() const { return !has_news_ && !term_.work.streams.has_votes(route_); }

 private:
  bool open(uint64_t sequence);

  Term& term_;
  StreamRoute route_;
  uint64_t next_sequence_ = 0;  // This backlog entry is sent next. It is 0 while the lane is closed.
  storage::DeltaStream::Amount room_;
  bool has_all_followers_ = false, has_news_ = false;
  Instant opened_;
};

}  // namespace atolldb::region
