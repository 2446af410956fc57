#pragma once
// The bytes of a key's extents that no read shows (rule 84 of docs/internals/replication.md):
//
// - An extent loses against a concurrent line.
// - The *surplus* of a losing APPEND lies behind the string's end.
// - An *orphan* is a layer whose string cannot be read, because its root or its head is missing.
// - A losing sibling is too large for one value.
//
// Each counts as a lost value at once, and moves to the journal with the update that removes its rows. The
// value lists runs of bytes as "OFFSET:SIZE:BYTES,", and ends with the length that they need.

#include <optional>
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
  bool is_empty() const { return record_.loser.counter == 0; }
  // Requires: the loss is not empty.
  JournalRecord record() const;
  // These append parts to the delta. The caller must then call unite_parts().
  void journal(Delta& delta, uint64_t until_ms) const;
  void remove(Delta& delta) const;

  std::vector<std::pair<RowName, Dot>> values;  // remove() removes these values.

 private:
  uint64_t place_, end_ = 0;
  JournalRecord record_{.row = RowTag::extent, .type = RowTag::string};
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
// If the string exceeds one record, its rest becomes an orphan when this loss is removed.
ExtentLoss loss_of_whole(const KeyState& key, const ExtentString& string);
// The result holds as much of the surplus as fits into one record.
ExtentLoss surplus_of(const ExtentString& string);

// A *place* is the slot of a losing extent, or kReachSlot for all other losses. A run of losing extents is
// listed at its first place.
class ExtentLosses {
 public:
  // The key must outlive the object.
  explicit ExtentLosses(const KeyState& key);

  bool has_any_at(uint64_t place) const;
  std::vector<ExtentLoss> at(uint64_t place) const;
  // Returns a later place, and skips no loss. One call reads few extents. Nothing: no loss follows.
  std::optional<uint64_t> place_after(uint64_t place) const;
  // Appends the records of all losses for an update that clears all extents.
  void journal_all(Delta& delta) const;

 private:
  const KeyState& key_;
  std::vector<ExtentString> strings_;  // These are the families and the orphans.
  std::vector<size_t> hidden_;         // These strings are lost as a whole.
};

// Sorts the delta's parts, and combines the parts of one row. Requires: only one of those adds a value,
// unless they are equal.
void unite_parts(Delta& delta);
// Makes the write remove and count those of the conflicts that have not moved to the journal yet.
void drop_extent_losses(const KeyState& key, const std::vector<Conflict>& conflicts, const Dot& dot,
                        Mutation& write);
// Journals the losses of the string of a leading head, which the delta removes.
void journal_losses_of(const KeyState& key, const Live& head, Delta& delta);

}  // namespace atolldb::crdt
