#pragma once
// Admits the updates that this coordinator has not made: those of other regions, late updates of earlier
// coordinators, and hints (rules 11, 36 and 41 of docs/internals/replication.md). Each gets a new timestamp,
// and is then committed like a local write.
//
// Invariant: no update is admitted while its key has a draft (buffered writes), which would miss the update.

#include <map>
#include <optional>
#include <utility>

#include "region/core/commit/committer.h"
#include "region/core/coordinator/arrivals.h"
#include "region/core/scheduler/feed_cuts.h"
#include "region/core/scheduler/key_waits.h"

namespace atolldb::region {

class IncomingUpdates {
 public:
  IncomingUpdates(Term& term, Committer& committer, KeyWaits& waits, FeedCuts& cuts)
      : term_(term),
        committer_(committer),
        waits_(waits),
        cuts_(cuts),
        arrivals_(term.work.load.arriving_bytes, term.work.load.stuck_arriving_bytes) {}

  // Timestamps, logs and replicates the update. Returns false if the update has to be offered again later.
  bool enter(const Entry& entry);
  // Returns whether updates of other regions may be offered now. This region's own updates are exempt from
  // the limit, because the updates that have already arrived may need them in order to commit.
  bool takes_arrivals() const {
    return arrivals_.takes_more() && term_.may_enter() &&
           term_.work.disk_shares.allows_stream(term_.node, term_.quorum.members());
  }
  // Returns whether the last enter() found its key locked or partly merged, so that a retry will soon work.
  bool has_deferred() const { return has_deferred_; }
  // Admits the message's hints. If it lists dots, returns which of them are committed and which are missing.
  std::optional<HandedOff> take_hints(const Handoff& m);

  Arrivals& arrivals() { return arrivals_; }
  // If the update compacts the version vector (a fold, rule 38), returns the entries that it adds, once. They
  // count as acknowledged by this node when the update is durable in its log.
  std::optional<crdt::DotSet> take_floors(const Dot& dot) {
    if (unsynced_floors_.empty()) return std::nullopt;
    auto fold = unsynced_floors_.extract(dot);
    return fold.empty() ? std::nullopt : std::optional(std::move(fold.mapped()));
  }

 private:
  Merged commit(Update&& update);
  Merged try_fast_paths(const Entry& entry);
  std::optional<bool> judge_without_decoding(const Entry& entry) const;
  void take_hint(const Entry& hint);
  void take_increment(const Entry& hint);

  Term& term_;
  Committer& committer_;
  KeyWaits& waits_;
  FeedCuts& cuts_;
  Arrivals arrivals_;
  std::map<Dot, crdt::DotSet> unsynced_floors_;
  bool has_deferred_ = false;
  Dot too_large_for_disk_;  // This is the latest large update that the full disk has refused.
};

}  // namespace atolldb::region
