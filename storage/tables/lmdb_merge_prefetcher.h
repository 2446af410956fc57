#pragma once
// Spares the checkpointer a page fault for each row that it writes into a cold tree
// (docs/internals/storage.md, "More data than memory"). Threads search for a step's keys side by side. Their
// read transactions end before the step's write transaction begins, so they keep no page from being reused.
//
// Only the checkpointer uses this class.

#include <vector>

#include "storage/tables/lmdb_checkpoint.h"

namespace atolldb::storage {

struct TreeSearch {
  MDB_dbi table;
  BytesView key;
};

class MergePrefetcher {
 public:
  // Returns whether the checkpointer or its threads have lately waited for the disk.
  bool is_cold() const { return cold_steps_ > 0; }
  // Brings the pages into memory that a change of these rows reads.
  void fetch(MDB_env* env, const std::vector<TreeSearch>& searches);
  // Does so for all rows of the step, if the trees are cold.
  void fetch(MDB_env* env, const LmdbStep& step);
  // Counts the page faults since the previous step.
  void end_step();

 private:
  uint64_t own_faults_ = 0, faults_of_threads_ = 0;
  unsigned cold_steps_ = 0;  // So many further steps are fetched, unless one of them faults.
};

}  // namespace atolldb::storage
