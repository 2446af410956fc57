#pragma once
// The rows of one key in one replica. Data types read a replica through this class and through KeyState.
//
// Unless a function says otherwise, it returns the *visible* form of rows: without timers (EXPIRE records),
// values that have expired at the replica's time, and values that a background clear has yet to erase.
// walk_items(), walk_items_back() and count_items() also skip the hidden versions of a list.

#include <memory>
#include <optional>

#include "crdt/base/result.h"
#include "crdt/deltas/delta.h"
#include "crdt/rows/lifetimes.h"
#include "crdt/rows/rows.h"
#include "crdt/rows/sort_tree.h"

namespace atolldb::crdt {

class Replica;

// A walk shows this empty row in place of each expired field that has a TTL of its own. Such fields stay
// while a region is away, so a visitor may count them and stop.
inline constexpr BytesView kExpiredField("\x95\x01\x00\x90\xc0\x90", 6);
// After so many of them, a search for any live field consults the hash's count.
inline constexpr size_t kExpiredFieldsSearched = 16;

class KeyRows {
 public:
  // Both arguments must outlive the object. Requires: the key passes check_key(), and is in this partition.
  KeyRows(const Replica& replica, KeyView key);

  const Replica& replica() const { return replica_; }
  KeyView name() const { return name_; }
  // The common prefix of this key's row keys.
  const Bytes& prefix() const { return prefix_; }

  // -- Reading

  // Returns nothing if the row is not stored.
  std::optional<Row> get(const RowName& row_name) const;
  // Visits the encoded items of a collection in row order, until the visitor returns false. The walk begins
  // after the row id `after`, or at the first item if `after` is empty. Items without a live dot may be
  // skipped. The visitor must not change rows, nor begin another walk.
  void walk_items(RowTag tag, BytesView after, const Rows::Visitor& visit) const;
  // Like walk_items(), but goes backwards from the row id `last`, or from the last item if `last` is empty.
  void walk_items_back(RowTag tag, const Rows::Visitor& visit, BytesView last = {}) const;
  // Visits the items from `first` up to and including `last`. Requires: `first` does not lie behind `last`.
  void walk_items_between(RowTag tag, const RowId& first, const RowId& last, bool descending,
                          const Rows::Visitor& visit) const;
  bool has_items(RowTag tag) const;
  // Takes constant time, unless some items have expired (item_counts.h).
  uint64_t count_items(RowTag tag) const;

  struct SortIndex {
    SortTree tree;
    uint64_t size = 0;
    std::shared_ptr<const void> owner = {};  // keeps the tree's nodes alive if they exist only in memory
  };
  // Returns the index of a sorted collection, or nothing if the index is broken or includes items that
  // have expired individually. Callers must not change the tree.
  std::optional<SortIndex> sort_index(RowTag tag) const;
  // Makes the next write of the key rebuild the index.
  void note_broken_index() const;

  // -- Rows as they are stored

  // Returns an empty row if the row is not stored.
  Row stored(const RowName& row_name) const;
  // Visits the rows of one tag. Items without a live dot may be skipped.
  void walk_stored(RowTag tag, const Rows::Visitor& visit) const;
  // Removes timers, expired values and cleared values from a stored row. Returns whether the row changed.
  bool strip(const RowName& row_name, Row& row) const;
  // Like has_items(), but expired items count, too.
  bool has_items_at_any_time(RowTag tag) const;
  // Whether the item has a value that no write has replaced, even if that value has expired.
  bool has_item_at_any_time(const RowName& row_name) const;
  // Returns the key's timers. The reference is valid until the replica reads another key or changes.
  const Lifetimes& lifetimes() const;
  // Only a KeyState knows the stubs of its string row (crdt/rows/extent_ids.h).
  const std::vector<Live>& stubs() const { return stubs_; }

  // -- Building deltas. Context 0 of every mutator's delta is the replica's version vector.

  const DotSet& clock() const;
  // Returns a delta of this key without parts and contexts.
  Delta begin_delta(const Dot& dot) const;
  // Returns a part that supersedes everything that this replica has of the row, and adds nothing (rule 1).
  // For a collection item, use KeyState::seen_item() instead.
  Part seen_part(const RowName& row_name, const Row& row) const;
  // Makes `string`, a part for the string row, keep the unexpired timers of a counter or collection.
  void leave_timers(Part& string) const;

 protected:
  // Returns the dots of `context` and `live` that the replica's version vector does not cover.
  DotSet uncovered(const DotSet& context, const std::vector<Live>& live) const;

  const Replica& replica_;
  KeyView name_;
  Bytes prefix_;
  std::vector<Live> rootless_heads_;  // KeyState hides these siblings, so seen_part() leaves them standing.
  std::vector<Live> stubs_;           // The same holds for these.

 private:
  template <bool kBack>
  void walk_range(RowTag tag, BytesView after, BytesView up_to, const Rows::Visitor& visit) const;
  template <bool kBack>
  void walk_list(BytesView from, const Rows::Visitor& visit) const;
};

// Returns Errc::invalid unless a client's cursor `after` is valid for walk_items().
Status check_position(Type type, BytesView after);
// Returns whether a page may end between the item with the id `last` and the row `next`. The cursors of Redis
// scans hold only the upper 52 bits of an id, so they cannot point between two ids that share these bits.
bool may_end_page(BytesView last, const RowName& next);

}  // namespace atolldb::crdt
