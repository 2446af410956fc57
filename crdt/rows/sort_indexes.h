#pragma once
// The indexes that order the items of a replica's sorted collections (docs/internals/data-model.md, The index
// of a sorted set). Every replica derives its indexes from its own rows. They are no part of deltas, digests
// or exchanges, and lie behind the rows of the partition (row_key.h).
//
// Invariant: a key's index holds RowType::sort_key() of each *stored* row of the collection that has a live
// dot. It knows nothing of expiry or of clears in steps, so KeyRows::sort_index() decides whether a read may
// use it. The replica reports each change of such a row. Whatever else changes rows rebuilds the
// indexes. A hash whose fields have TTLs has an index, too (field_index.h).

#include <set>

#include "crdt/rows/row.h"
#include "crdt/rows/sort_tree.h"

namespace atolldb::crdt {

class SortIndexes {
 public:
  // The index of the key whose rows begin with `prefix`.
  static SortTree tree_of(Rows& rows, BytesView prefix, RowTag tag);

  // The row of a sorted collection is about to become `row`.
  void note_change(Rows& rows, BytesView row_key, const Row& row, bool was_stored);
  // The rows of a sorted set's members have already changed in this way.
  void note_changes(Rows& rows, BytesView prefix, std::vector<SortTree::Change>&& changes);
  // A read has found that an index disagrees with its rows. The next change of the key rebuilds the index.
  void note_broken(BytesView prefix);
  // Rebuilds the indexes of all keys in the rows `from` <= key < `to`, which are bounds of leaves.
  static void rebuild(Rows& rows, BytesView from, BytesView to);

  // Makes these the indexes of a draft, which reports broken indexes to the replica below it.
  void lay_over(SortIndexes& base) { base_ = &base; }

 private:
  static constexpr size_t kBrokenMax = 1024;

  std::set<Bytes, std::less<>> broken_;  // the prefixes of keys
  SortIndexes* base_ = nullptr;
};

}  // namespace atolldb::crdt
