#pragma once
// The bytes of a key's extents that no read shows (rule 84 of docs/internals/replication.md):
//
// - A patch loses against a concurrent write, or rests on an append that does not count.
// - An *orphan* is a layer whose string cannot be read, because its root or its head is missing.
// - A losing sibling is too large for one value.
// - Before format 16, an extent loses against a concurrent line, and the *surplus* of a losing APPEND lies
//   behind the string's end.
//
// Each counts as a lost value at once, and moves to the journal with the update that removes its rows.
// docs/internals/formats/row.md describes the value.

#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "crdt/deltas/conflict.h"
#include "crdt/replica/extent_layers.h"
#include "crdt/replica/extent_string.h"
#include "crdt/replica/mutation.h"

namespace atolldb::crdt {

class ExtentLoss {
 public:
  // `place` is the slot under which the loss is listed.
  explicit ExtentLoss(uint64_t place = kReachSlot) : place_(place) {}
  // Returns false, and marks the record as partial, if the record has no room for the slot.
  bool add(uint64_t slot, const ExtentSlot::Version& version);
  // Adds a write that has all its bytes, from `first` up to `to`. Returns false if the record has no room.
  bool add(const Patch& write);
  void mark_as_partial();
  bool is_empty() const { return record_.loser.counter == 0; }
  // Requires: the loss is not empty.
  JournalRecord record() const;
  // These append parts to the delta. The caller must then call unite_parts().
  void journal(Delta& delta, uint64_t until_ms) const;
  void remove(Delta& delta) const;

  std::vector<std::pair<RowName, Dot>> values;  // remove() removes these values.
  std::optional<Overlay::Run> run;              // remove() cuts this run.

 private:
  uint64_t place_, end_ = 0;
  NodeNumber winner_{};
  JournalRecord record_{.row = RowTag::extent, .type = RowTag::string};
};

// Groups lost patches into losses. One loss holds all patches of a run, all patches of an orphan, or all
// ranges of one region that begin in the same extent.
class LostPatches {
 public:
  // These return false if there is no room for the patch. The last loss is then partial.
  bool add(const Overlay& overlay, Patch&& patch);
  // An orphan's growth is no loss, and its cleared bits are lost only beside a whole value.
  bool add_orphan(const KeyState& key, Patch&& patch);
  bool empty() const { return patches_.empty(); }
  std::vector<ExtentLoss> take();
  void journal(Delta& delta, uint64_t until_ms);

 private:
  bool add(Patch&& patch);

  std::vector<Patch> patches_;
  size_t bytes_ = 0;
  bool is_orphan_ = false;
};

// Collects the losing extents of ascending slots. Adjacent slots share a loss.
class LostRuns {
 public:
  void add(const ExtentSlot& slot);
  const std::vector<ExtentLoss>& all() const { return losses_; }
  void journal(Delta& delta, uint64_t until_ms) const;

 private:
  std::vector<ExtentLoss> losses_;
  size_t first_open_ = 0, open_slots_ = 0;
  uint64_t last_slot_ = 0;
};

// Returns whether the encoded journal record holds only a part of its loss.
bool is_partial_loss(BytesView record);
// Returns the node of a write against which the conflict has lost, or 0 if that node is unknown.
NodeNumber winner_of_loss(const Conflict& conflict);
// If the string exceeds one record, its rest becomes an orphan when this loss is removed.
ExtentLoss loss_of_whole(const KeyState& key, const ExtentString& string);
// The result holds as much of the surplus as fits into one record.
ExtentLoss surplus_of(const ExtentBase& string);

// A *place* is the slot of a losing extent or of the beginning of a lost range, or kReachSlot for all other
// losses. A run of losing extents is listed at its first place.
class ExtentLosses {
 public:
  // The key must outlive the object.
  explicit ExtentLosses(const KeyState& key);

  bool has_any_at(uint64_t place) const;
  std::vector<ExtentLoss> at(uint64_t place) const;
  // Returns a later place, such that no loss lies between the two places. The returned place need not have a
  // loss, because one call reads only a few extents. Returns nothing if no loss follows.
  std::optional<uint64_t> place_after(uint64_t place) const;
  // Adds the places of the lost ranges that overlap the write.
  void add_places_near(const Patch& write, std::set<uint64_t>& places) const;
  // Appends the records of the losses for an update that removes these layers, or else all layers.
  void journal_all(Delta& delta, const std::set<uint64_t>* layers = nullptr) const;

 private:
  struct Family {
    ExtentString string;
    bool is_hidden = false;  // The string is lost as a whole.
    uint64_t until_ms = kNever;
  };
  std::vector<ExtentLoss> of_family(const Family& family) const;
  std::vector<ExtentLoss> of_orphan(uint64_t layer, bool wants_all) const;

  const KeyState& key_;
  std::vector<Family> families_;
  std::vector<uint64_t> orphans_;
};

// Returns the time at which the index of conflicts reads the key: the beginning of its latest life.
uint64_t renewal_of_heads(const KeyRows& key);

// Sorts the delta's parts, and combines the parts of one row. Requires: only one of those adds a value,
// unless they are equal.
void unite_parts(Delta& delta);
// Makes the write remove and count those of the conflicts that have not moved to the journal yet.
void drop_extent_losses(const KeyState& key, const std::vector<Conflict>& conflicts, const Dot& dot,
                        Mutation& write);

}  // namespace atolldb::crdt
