#pragma once
// What is written into LMDB, each in one transaction of the environment: checkpoints as runs, and steps of
// merging runs into the tree of rows. Return values are LMDB's: 0, or an error that mdb_strerror() knows. Of
// the storage layer, only the files whose names begin with lmdb_ know LMDB.

#include <lmdb.h>

#include <array>
#include <functional>
#include <utility>
#include <vector>

#include "storage/tables/checkpoint_state.h"
#include "storage/tables/table.h"

namespace atolldb::storage {

inline MDB_val to_val(BytesView bytes) { return {bytes.size(), const_cast<char*>(bytes.data())}; }
inline BytesView to_view(const MDB_val& val) { return {static_cast<const char*>(val.mv_data), val.mv_size}; }

// The store's own entry in `meta`. Stored keys of callers have at least three bytes.
inline constexpr BytesView kCheckpointKey("\0", 1);

inline constexpr size_t kSideTreesMax = 48;

struct LmdbTables {
  MDB_dbi parts[2] = {};  // by Table::Part
  MDB_dbi runs[2] = {};   // of every other generation
  std::array<MDB_dbi, kSideTreesMax> sides{};
  MDB_dbi filters = 0;  // This table holds the side trees' filters and the sweep's position.
  friend bool operator==(const LmdbTables&, const LmdbTables&) = default;
  // Returns all tables except the two tables of runs.
  std::vector<MDB_dbi> trees() const;
  std::vector<MDB_dbi> all() const;
  MDB_dbi rows() const { return parts[static_cast<size_t>(Table::Part::rows)]; }
  MDB_dbi meta() const { return parts[static_cast<size_t>(Table::Part::meta)]; }
};

// Ends the transaction unless it was committed.
class WriteTxn {
 public:
  // `parent`: what it does becomes its parent's when it is committed.
  explicit WriteTxn(MDB_env* env, MDB_txn* parent = nullptr) : rc_(mdb_txn_begin(env, parent, 0, &txn_)) {}
  ~WriteTxn() {
    if (txn_) mdb_txn_abort(txn_);
  }
  WriteTxn(const WriteTxn&) = delete;
  WriteTxn& operator=(const WriteTxn&) = delete;
  int begun() const { return rc_; }
  MDB_txn* get() const { return txn_; }
  int commit() { return mdb_txn_commit(std::exchange(txn_, nullptr)); }

 private:
  MDB_txn* txn_ = nullptr;
  int rc_;
};

struct Load {
  size_t rows = SIZE_MAX, bytes = SIZE_MAX;
};
// What one step of merging takes: LMDB keeps the memory of the pages that a transaction changes.
inline constexpr Load kMergeStep{8192, 8u << 20};

// One transaction applies these changes to a table. It erases the ranges first.
struct TreeChanges {
  MDB_dbi table;
  const Memtable::Ranges& erased;
  Memtable::Iterator begin, end;
  Summarizer summarize = nullptr;
};
// Leaves out the entries whose stored keys lie behind `last_key`, and does not commit.
int write_changes(MDB_txn* txn, const TreeChanges& changes, std::optional<BytesView> last_key);

// One transaction writes these changes, for a checkpoint or for a step of a merge.
struct LmdbStep {
  std::vector<TreeChanges> trees;
  const Memtable* run = nullptr;  // These rows become the last run of their generation.
  uint32_t dropped_runs = 0;      // The last step of a merge deletes the runs of its generation.
  void add(MDB_dbi table, const Memtable& changes) {
    trees.push_back({table, changes.ranges(), changes.begin(), changes.end()});
  }
};
// Writes and syncs the step, with the state that holds afterwards. A failure changes nothing.
int write_step(MDB_env* env, const LmdbTables& tables, const LmdbStep& step, const CheckpointState& state);

// The parts of the first `runs` runs. MDB_CORRUPTED: a table of runs has other keys than it should, and so
// its pages may be anybody's. Parts are for the caller to verify.
using RunVisitor = std::function<void(uint32_t run, const MDB_val& key, const MDB_val& data)>;
int visit_runs(MDB_txn* txn, MDB_dbi table, uint32_t runs, const RunVisitor& visit);

}  // namespace atolldb::storage
