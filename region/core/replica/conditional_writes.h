#pragma once
// The conditional writes of one partition (docs/internals/replication.md, rule 12). A write's *verdict* is
// the decision whether it takes effect. Until the verdict is committed, the write is *pending*: it is logged,
// but is in no version vector and has no effect. The verdict is then applied ("carried out"), and a second
// log record says so. Partition owns this object, and logs and merges the writes.

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <unordered_map>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/placement.h"
#include "crdt/base/shared_bytes.h"
#include "crdt/causality/dot_set.h"
#include "crdt/causality/hlc.h"
#include "crdt/types/strings/plain_set.h"
#include "region/core/formats/entry.h"
#include "region/core/state/pending_buffer.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class ConditionalWrites {
 public:
  struct Pending {
    Key key;
    Entry entry() const { return {stamp, receipts, delta, epoch, verdict, judged}; }
    crdt::Hlc stamp;
    SharedBytes delta;
    Epoch epoch;
    Verdict verdict{};
    Epoch judged;             // the epoch that decided whether the write takes effect
    storage::LogPosition at;  // the position of the write's newest record
    // The write may have been logged before an update that must be merged first (rule 13).
    bool logged_early = true;
    Bytes receipts = {};              // the replies of the update's guarded writes (rule 46)
    std::vector<Key> more_keys = {};  // the keys of the update's further sections
    Bytes found_items = {};           // See Entry::found_items.
    // The fast path of SET need not read this row again. The log does not keep the field.
    std::optional<crdt::strings::FoundRow> found = {};
    std::shared_ptr<const crdt::Delta> decoded = {};  // This is null unless keep_decoded() has kept it.

    static Pending copy_of(const Epoch& epoch, const PlainWrite& write);
    PlainWrite view(const Dot& dot) const {
      return {dot, key, delta, receipts, found_items, stamp, at, verdict, logged_early, found};
    }
    // Returns whether an election has found the write, and has let it take effect.
    bool is_inherited() const { return epoch != judged && verdict != Verdict::superseded; }
    size_t bytes() const { return delta.size() + receipts.size(); }
  };
  using AllPending = std::map<Dot, Pending>;
  using Place = AllPending::const_iterator;
  using Counts = std::unordered_map<Key, uint32_t, KeyHash, KeyEqual>;

  explicit ConditionalWrites(PendingQueue& buffered, const Placement& placement = {})
      : buffered_(&buffered), placement_(placement) {}

  // -- Pending writes

  const AllPending& pending() const {
    buffered_->unpack();
    return pending_;
  }
  bool any() const { return !buffered_->empty() || has_indexed(); }
  // Returns whether a write is pending outside the PendingQueue, as every write is that could not be applied.
  bool has_indexed() const { return !pending_.empty(); }
  // Returns end() if the write is not pending.
  Place find(const Dot& dot) const;
  Place end() const { return pending_.end(); }
  // Returns nullptr if the write is not pending.
  const Pending* find_pending(const Dot& dot) const {
    const auto at = find(dot);
    return at == end() ? nullptr : &at->second;
  }
  bool waits(const Dot& dot) const {
    return buffered_->contains(dot) || (has_indexed() && find(dot) != end());
  }
  bool waits_for(KeyView key) const { return buffered_->has(key) || (has_indexed() && has_key(key)); }
  // These two return whether an inherited write is pending, in any group or in the key's group (rule 47).
  // A wide write counts in every group.
  bool has_inherited() const { return !inherited_.empty(); }
  bool has_inherited(KeyView key) const {
    return has_inherited() && (wide_inherited_ > 0 || inherited_.contains(placement_.stored_group_of(key)));
  }
  // Returns the total size of the pending deltas and their receipts.
  size_t pending_bytes() const { return buffered_->bytes() + pending_bytes_; }
  // Returns the pending writes in `among` that the coordinator of `epoch` has decided.
  crdt::DotSet judged_by(const Epoch& epoch, crdt::DotSet among) const;
  // Returns the highest dot counter among the actor's pending writes, or 0.
  uint64_t last_of(const Actor& actor) const;

  // Adds a pending write, or replaces the write's entry when a later epoch has decided it again.
  void add(const Dot& dot, Pending&& pending);
  // If the update is pending, may keep it so that it need not be decoded when it is applied.
  void keep_decoded(crdt::Delta&& delta);
  // Removes a pending write whose outcome is known.
  void remove(Place place);
  // Removes the pending writes that the version vector has, because a sync has brought their outcomes.
  void remove_known(const crdt::DotSet& clock);

  // -- Applied writes, which are tracked for as long as a replica or region may need their deltas

  // `at` is the position of the record which says that the write was applied.
  void note_carried_out(const Dot& dot, storage::LogPosition at);
  // Returns where note_carried_out() will probably write (preload.h).
  const void* tail() const { return std::to_address(carried_out_at_.end()); }
  // Restores the applied writes that a checkpoint has kept.
  void restore_carried_out(const crdt::DotSet& dots) { carried_out_.join(dots); }
  bool carried_out(const Dot& dot) const { return carried_out_.contains(dot); }
  bool carried_out_all(const crdt::DotSet& dots) const { return carried_out_.covers(dots); }
  // Returns the writes whose outcome was logged within `range`, so that a checkpoint can keep them.
  crdt::DotSet carried_out_in(storage::LogRange range) const;
  // Forgets the log positions before `end`, because a checkpoint has saved the writes applied there.
  void forget_places_before(storage::LogPosition end);
  // Forgets the writes in `confirmed`, which all replicas and all regions have.
  void confirm(const crdt::DotSet& confirmed);

  void clear();

 private:
  bool has_key(KeyView key) const;
  void count_keys(const Pending& write) const;
  void count(const Pending& write);
  void uncount(const Pending& write);

  PendingQueue* buffered_;
  size_t pending_bytes_ = 0;
  AllPending pending_;
  // This counts the pending writes of each key. A follower rarely asks for keys, so the map stays empty until
  // a question meets more than a few writes, and is then complete until no write is pending.
  mutable Counts of_key_;
  crdt::DotSet carried_out_;
  // The log positions at which writes were applied, in log order, except those that a checkpoint has saved.
  std::deque<std::pair<storage::LogPosition, Dot>> carried_out_at_;
  Counts inherited_;  // the number of inherited writes of each group
  size_t wide_inherited_ = 0;
  Placement placement_;
};

}  // namespace atolldb::region
