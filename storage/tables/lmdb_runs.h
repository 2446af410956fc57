#pragma once
// Rows between a checkpoint and the tree of rows in LMDB. Rows come in random order, and a tree writes a page
// for nearly each of them; so a checkpoint writes its rows as a run, page behind page, and many runs are
// merged into the tree at once, which then writes a page for several. Until then the rows of the runs stay in
// memory: a generation that checkpoints add to, and the one before it, which is being merged. If the tree is
// much larger than a generation, the merge leads through side trees (lmdb_sides.h).
//
// The checkpointer calls everything here except layers(), side_filters() and bytes().

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "storage/tables/lmdb_checkpoint.h"
#include "storage/tables/lmdb_sides.h"

namespace atolldb::storage {

class LmdbRuns {
 public:
  // These layers lie above the tree. Each may be missing.
  struct Layers {
    std::shared_ptr<const Memtable> newer, older;
    std::shared_ptr<const SideFilters> sides;
  };

  using Observer = std::function<void(const TreeChanges&)>;

  // A generation of `bytes_max` is merged. `observer` sees every committed change of a tree.
  LmdbRuns(MDB_env* env, const LmdbTables& tables, size_t bytes_max, SidePolicy policy, Summarizer summarize,
           Observer observer)
      : env_(env),
        tables_(tables),
        bytes_max_(bytes_max),
        summarize_(summarize),
        allows_summaries_(policy.is_allowed),
        observer_(std::move(observer)),
        sides_(env_, tables, std::move(policy),
               [this](const LmdbSides::Plan& plan) { return plan.empty() ? 0 : commit({}, plan, state_); }) {}
  // Continues in another environment with the same contents.
  void move_to(MDB_env* env) { env_ = env; }
  // What the last process has left. Return values are LMDB's here, too.
  int load(MDB_txn* reader, CheckpointState&& state);
  const CheckpointState& state() const { return state_; }

  // From any thread. Whoever reads the tree as well asks for these first: what is no longer in them is there
  // by then.
  Layers layers() const;
  std::shared_ptr<const SideFilters> side_filters() const { return layers().sides; }
  size_t bytes() const;

  int write(const MemtablePair& changes, LogPosition position);
  // No run can be added before a generation is being merged, and the one before it has been.
  bool is_full() const { return fills(generation_bytes()); }
  bool is_merge_behind() const;
  // Whether merge() has something to do; `all`: though it would bring more later.
  bool wants_merge(bool all) const { return layers_.older || fills(all ? 1 : generation_bytes()); }
  // Without `has_room` on the disk, the step leaves out all work that can wait.
  int merge(bool has_room);
  // These count the calls of write() that have succeeded, and those of them whose rows are all in the tree.
  uint64_t writes() const { return writes_; }
  uint64_t merged_writes() const {
    if (layers_.older) return writes_before_older_;
    return layers_.newer ? writes_before_newer_ : writes_;
  }

 private:
  // Small runs cost memory and a start's time, too.
  static constexpr uint32_t kRunsMax = 256;
  bool fills(size_t bytes) const {
    return layers_.newer && (layers_.newer->bytes() >= bytes || state_.runs >= kRunsMax);
  }
  size_t generation_bytes() const;
  int commit(LmdbStep step, const LmdbSides::Plan& plan, CheckpointState next);
  int merge_step(bool has_room);
  std::optional<Bytes> plan_erasures(const Bytes& from, LmdbSides::Plan& plan) const;
  void publish(std::shared_ptr<const Memtable> newer, std::shared_ptr<const Memtable> older);
  int load(MDB_txn* reader, MDB_dbi table, uint32_t runs, std::shared_ptr<const Memtable>& into);

  MDB_env* env_;
  const LmdbTables& tables_;
  const size_t bytes_max_;
  const Summarizer summarize_;
  const std::function<bool()> allows_summaries_;
  bool writes_summaries_ = false;
  const Observer observer_;
  LmdbSides sides_;
  MergePrefetcher prefetcher_;
  CheckpointState state_;
  uint64_t writes_ = 0, writes_before_older_ = 0, writes_before_newer_ = 0;
  std::optional<Bytes> erases_from_ = Bytes();  // Below this key, the older generation's ranges are erased.
  std::optional<Memtable::Iterator> merged_;    // up to here the older generation is in the tree
  size_t merged_rows_ = 0;                      // the number of rows before `merged_`
  Load step_ = kMergeStep;

  mutable std::mutex mutex_;  // for those who read layers_ elsewhere
  Layers layers_;
};

}  // namespace atolldb::storage
