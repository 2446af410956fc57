#pragma once
// Side trees hold small rows on disk until several of them share a page of the tree of rows
// (docs/internals/storage.md, "Side trees"). This class plans their changes, and LmdbRuns commits them.
//
// Invariants:
// - A row of a side tree overrides the tree of rows. An erasure changes both, so there are no tombstones.
// - At most one side tree has rows with a given head, so side trees need no order.
// - A side tree's filter is stored before its first row, passes all its heads, and never changes.
//
// Only the checkpointer uses this class. Functions that return an `int` return LMDB's result codes.

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "storage/tables/head_filter.h"
#include "storage/tables/lmdb_file.h"
#include "storage/tables/lmdb_merge_prefetcher.h"
#include "storage/tables/lmdb_side_cursor.h"
#include "storage/tables/side_policy.h"

namespace atolldb::storage {

// The filters of the side trees that are in use. Any thread may read them.
struct SideFilters {
  std::array<HeadFilter, kSideTreesMax> of;
  SideSet used = 0;
  // Returns the side trees that may have rows with this head. An empty head stands for any row.
  SideSet candidates(BytesView head) const;
};

class LmdbSides {
 public:
  using Plan = std::map<MDB_dbi, Memtable>;  // the changes of one transaction, by table
  using Commit = std::function<int(const Plan&)>;

  LmdbSides(MDB_env* const& env, const LmdbTables& tables, SidePolicy policy, Commit commit)
      : env_(env), tables_(tables), policy_(std::move(policy)), commit_(std::move(commit)) {}
  int load();
  bool is_empty() const { return filters_.used == 0; }
  // Returns null if no side tree is in use.
  std::shared_ptr<const SideFilters> filters() const;
  size_t filter_bytes() const;

  // Opens a side tree for the generation, if its rows are scattered over a much larger tree.
  int begin_generation(const Memtable& generation, bool is_large);
  bool has_open_tree() const { return open_.has_value(); }
  // Closes the open side tree, and frees the side trees that have become empty.
  void end_generation();

  // Returns, for each side tree, the ranges that end after `from` and may cover rows of that tree.
  std::map<MDB_dbi, Memtable::Ranges> overlaps(const Memtable::Ranges& ranges, BytesView from) const;
  // Chooses a table for each row. If a side tree is open, the plan gets all the rows. Otherwise the caller
  // writes them into the tree of rows, and the plan only erases their older versions.
  int route(Memtable::Iterator at, const Memtable::Iterator& end, Plan& plan) const;
  // Returns the searches that route() would make for these rows.
  std::vector<TreeSearch> searches_of_route(Memtable::Iterator at, const Memtable::Iterator& end) const;
  // Moves up to `rows_max` rows into the tree of rows, if the side trees have more than their share.
  int sweep(size_t rows_max);

 private:
  struct Reading;
  bool is_scattered(const Memtable& generation) const;
  bool is_unused(ReadTxn& txn, size_t side) const;
  int verify_next();
  SideSet closed() const { return filters_.used & ~(open_ ? only_side(*open_) : 0); }
  MDB_dbi holder_of(BytesView head, Reading& reading) const;
  HeadFilter filter_of(const Memtable& generation) const;
  Plan plan_filter_erasure() const;
  int plan_sweep(size_t& rows_left, Plan& plan, Bytes& position) const;

  MDB_env* const& env_;
  const LmdbTables& tables_;
  const SidePolicy policy_;
  const Commit commit_;
  SideFilters filters_;
  std::optional<size_t> open_;  // This side tree takes the rows of the generation that is being merged.
  size_t kept_rows_max_ = 0;    // Without an open side tree, the sweep empties all side trees.
  Bytes sweep_position_;
  SideSet unverified_ = 0;  // the rest of the current round of verify_next()
};

}  // namespace atolldb::storage
