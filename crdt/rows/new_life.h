#pragma once
// An index in memory of the items that were written to a large collection after the collection had expired.
// The expired items stay in the rows until no region can extend their TTL, which lasts as long as a region is
// away. The collection's count and its stored index include those items. With this index, requests cost as
// much as they would without them.
//
// A value is *new* if it was written at or after from_ms() by a writer that knew of the expiry. A timer
// without its anchor does not end what it had not seen, so an index can count such *survivors* as new, too.
// Invariants, provided that note_row() hears of every change of an item:
// - The index lists exactly the rows with a new value. It orders them as if they had no other values.
// - `earlier_` summarizes all other values.
// The index does not judge what has expired. Readers ask lists_all() and is_exact() first.

#include <memory>
#include <optional>

#include "crdt/rows/changed_rows.h"
#include "crdt/rows/item_writes.h"
#include "crdt/rows/lifetimes.h"
#include "crdt/rows/sort_tree.h"

namespace atolldb::crdt {

class NewLife final : private Rows {
 public:
  // With an incomplete summary, the index stays empty and is of no use to readers.
  // If `seen` is given, the values outside it are survivors. If `from_ms` is 0, all values are new.
  NewLife(RowTag tag, uint64_t from_ms, ItemWrites earlier, std::optional<DotSet> seen);
  // Makes a copy-on-write copy for a draft. `base` must not change while the copy is in use.
  explicit NewLife(std::shared_ptr<NewLife> base);

  // The item's row is about to become `row`.
  void note_row(const RowId& id, const Row& row);

  RowTag tag() const { return tag_; }
  uint64_t from_ms() const { return from_ms_; }
  size_t bytes() const { return bytes_; }

  // Whether all items that the index does not list have expired.
  bool lists_all(const Lifetimes& of_key) const { return of_key.have_ended(earlier_); }
  // Whether, in addition, no new value has expired.
  bool is_exact(const Lifetimes& of_key) const;
  // Whether an index with survivors should replace this index.
  bool lacks_survivors(const Lifetimes& of_key) const;
  // Returns false if it is certain that no value depends on the timer's anchor.
  bool may_outlive(const Timer& timer) const {
    return first_renewed_ms_ < timer.until_ms || earlier_.may_outlive(timer);
  }

  uint64_t size();
  // Visits the listed rows in row order, from behind the id `after` on, until the visitor returns false.
  void walk_ids(BytesView after, const std::function<bool(const RowId&)>& visit);
  // Begins at the last row, or at the first row that does not lie before `last`.
  void walk_ids_back(BytesView last, const std::function<bool(const RowId&)>& visit);
  // The sort keys of the listed rows of a sorted collection. The tree is valid as long as this object.
  SortTree order() { return {*this, "o"}; }

 private:
  // An entry of this tree is a row's id, followed by its sort key if it has one.
  SortTree entries() { return {*this, "e"}; }
  std::optional<Bytes> stored_entry(BytesView id);
  std::optional<Bytes> new_entry(BytesView id, const Row& row);
  bool is_new(const Live& l) const;
  Row without_earlier_lives(Row row) const;
  void note_new(const Live& l, const Row& row);

  // The nodes of both trees, which read and write single nodes only.
  bool get(BytesView node_key, Bytes& node) override;
  void put(BytesView node_key, Bytes&& node, bool is_new) override;
  void erase(BytesView node_key) override;
  void walk(BytesView, BytesView, const Visitor&) override {}
  void walk_back(BytesView, BytesView, const Visitor&) override {}

  RowTag tag_;
  uint64_t from_ms_;
  ItemWrites earlier_;
  std::optional<DotSet> seen_;
  std::shared_ptr<NewLife> base_;
  ChangedRows nodes_;
  size_t bytes_ = 0;

  // These fields describe all new values so far, including those that have been removed.
  std::vector<Dot> first_dots_;       // the lowest dot of each actor
  uint64_t first_deadline_ = kNever;  // the earliest own expiry time
  uint64_t first_renewed_ms_;         // the earliest Live::renewed_ms, and at most `from_ms_`
  bool is_described_ = true;          // false if the fields above cannot prove that no value has expired
};

}  // namespace atolldb::crdt
