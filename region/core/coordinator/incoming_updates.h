#pragma once
// Admits the updates that this coordinator has not made: those of other regions, late updates of earlier
// coordinators, and hints (rules 11, 36 and 41 of docs/internals/replication.md). Each gets a new timestamp,
// and is then committed like a local write.
//
// Invariant: no update enters while a draft of its key exists, because the draft would not have seen it.

#include <map>
#include <optional>
#include <utility>

#include "region/core/coordinator/arrivals.h"
#include "region/core/coordinator/committer.h"
#include "region/core/coordinator/key_waits.h"

namespace atolldb::region {

class IncomingUpdates {
 public:
  IncomingUpdates(Term& term, Committer& committer, KeyWaits& waits)
      : term_(term), committer_(committer), waits_(waits), arrivals_(term.work.load.arriving_bytes) {}

  // Returns false if the update has to be offered again later.
  bool enter(const Entry& entry);
  // Returns whether updates of other regions may be offered now. The limit does not apply to updates of this
  // region, because they may be needed to commit what has arrived.
  bool takes_arrivals() const {
    return term_.work.load.arriving_bytes < Arrivals::kBytesMax && term_.may_enter();
  }
  // Returns whether the last call of enter() has found its key held or half merged, which soon ends.
  bool has_deferred() const { return has_deferred_; }
  // Enters hints, and returns what has become of the hints that the message names, if it names any.
  std::optional<HandedOff> take_hints(const Handoff& m);

  Arrivals& arrivals() { return arrivals_; }
  // If the update is a fold, returns its floors once. They count for this node when its log has the fold.
  std::optional<crdt::DotSet> take_floors(const Dot& dot) {
    if (unsynced_floors_.empty()) return std::nullopt;
    auto fold = unsynced_floors_.extract(dot);
    return fold.empty() ? std::nullopt : std::optional(std::move(fold.mapped()));
  }

 private:
  Merged commit(Update&& update);
  bool try_plain_add(const Entry& entry);
  std::optional<bool> judge_without_decoding(const Entry& entry) const;
  void take_hint(const Entry& hint);
  void take_increment(const Entry& hint);

  Term& term_;
  Committer& committer_;
  KeyWaits& waits_;
  Arrivals arrivals_;
  std::map<Dot, crdt::DotSet> unsynced_floors_;
  bool has_deferred_ = false;
  Dot too_large_for_disk_;  // This is the latest large update that the full disk has refused.
};

}  // namespace atolldb::region
