#pragma once
// The conditional writes of one partition (docs/internals/replication.md, rule 12). One that waits for its
// verdict is logged, but in no clock, and has no effect yet. One whose verdict is committed has been carried
// out; the log then has its delta as it was before the verdict, and a record that it was carried out. Owned
// by Partition, which logs and merges them.

#include <deque>
#include <map>
#include <unordered_map>
#include <utility>

#include "crdt/base/ids.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "region/core/formats/entry.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class ConditionalWrites {
 public:
  struct Pending {
    Key key;
    Entry entry() const { return {stamp, {}, delta, epoch, verdict, judged}; }
    crdt::Hlc stamp;
    Bytes delta;
    Epoch epoch;
    Verdict verdict{};
    Epoch judged;             // the epoch that gave the verdict
    storage::LogPosition at;  // of its newest record
    // Whether the record may stand ahead of an update that the write has to follow (rule 13).
    bool logged_early = true;
  };
  using AllPending = std::map<Dot, Pending>;
  using Place = AllPending::const_iterator;

  // -- those that wait for their verdicts

  const AllPending& pending() const { return pending_; }
  // end(): the write does not wait.
  Place find(const Dot& dot) const { return pending_.empty() ? pending_.end() : pending_.find(dot); }
  Place end() const { return pending_.end(); }
  // Returns nullptr if the write does not await a verdict.
  const Pending* find_pending(const Dot& dot) const {
    const auto at = find(dot);
    return at == end() ? nullptr : &at->second;
  }
  bool waits(const Dot& dot) const { return find(dot) != end(); }
  bool waits_for(KeyView key) const { return !pending_.empty() && of_key_.contains(key); }
  // The size of all their deltas.
  size_t pending_bytes() const { return pending_bytes_; }
  // The writes of `among` that wait and have a verdict of this epoch.
  crdt::DotSet judged_by(const Epoch& epoch, const crdt::DotSet& among) const;
  // The highest counter of the actor's writes that wait; 0: none does.
  uint64_t last_of(const Actor& actor) const;

  // The write waits from now on, or has been given another verdict.
  void add(const Dot& dot, Pending&& pending);
  // Its outcome is known.
  void remove(Place place);
  // Removes all that the clock has: an exchange has brought their outcomes.
  void remove_known(const crdt::DotSet& clock);

  // -- those that were carried out, for as long as somebody may need their deltas

  // The log says at `at` that the write was carried out.
  void note_carried_out(const Dot& dot, storage::LogPosition at);
  // A checkpoint has kept these.
  void restore_carried_out(const crdt::DotSet& dots) { carried_out_.join(dots); }
  bool carried_out(const Dot& dot) const { return carried_out_.contains(dot); }
  // The writes whose outcome was logged within `range`; a checkpoint keeps them.
  crdt::DotSet carried_out_in(storage::LogRange range) const;
  // A checkpoint has kept all of which the log says so before `end`.
  void forget_places_before(storage::LogPosition end);
  // Nobody needs the deltas in `confirmed` any more.
  void confirm(const crdt::DotSet& confirmed);

  void clear() { *this = {}; }

 private:
  AllPending pending_;
  std::unordered_map<Key, uint32_t, KeyHash, KeyEqual> of_key_;  // how many writes of each key wait
  size_t pending_bytes_ = 0;
  crdt::DotSet carried_out_;
  // Where the log says so, in its order, without what a checkpoint has kept.
  std::deque<std::pair<storage::LogPosition, Dot>> carried_out_at_;
};

}  // namespace atolldb::region
