#pragma once
// Replaces the data file by a compact copy while the store works (docs/internals/storage.md, "Compaction").
//
// The copy grows in the folder `compacting`, which the next process deletes. When the copy is complete and
// synced, one rename puts it in the place of the data file. Both files have the same contents at that moment,
// and neither changes until the rename is durable. An earlier failure only discards the copy.

#include <memory>
#include <mutex>
#include <optional>
#include <string>

#include "storage/files/posix_files.h"
#include "storage/tables/lmdb_copy.h"

namespace atolldb::storage {

class LmdbCompactor {
 public:
  // `directory` holds the data file. The arguments are those of the table, and `tables` must outlive this.
  LmdbCompactor(std::string directory, const LmdbTables& tables, size_t runs_bytes, const DiskFaults* faults);
  ~LmdbCompactor();
  LmdbCompactor(const LmdbCompactor&) = delete;
  LmdbCompactor& operator=(const LmdbCompactor&) = delete;

  // -- any thread
  void begin();
  void cancel();
  Compaction progress() const;

  // -- the checkpointer
  // `is_merged` says that the deletions from before begin() have reached the tree, so that the copy may
  // begin.
  bool has_work(const std::function<bool()>& is_merged) const;
  // An error means that it is unknown which file a restart would find, so that the store must stop.
  Status step(MDB_env* source);
  void repeat(const TreeChanges& changes);
  // Frees an incomplete copy or the old file at once, because the store needs the space.
  void note_full_disk();
  // If this is true, the source must not be written any more, and exchange() is due.
  bool awaits_exchange() const { return copy_ != nullptr && is_renamed_; }

  // -- while the checkpointer waits, and nothing reads the source
  // Returns the environment of the new file. The next steps close `source`, and free its space.
  MDB_env* exchange(MDB_env* source);

 private:
  std::string folder() const { return directory_ + "/compacting"; }
  std::string data_file() const { return directory_ + "/data.mdb"; }
  bool has_space_for(uint64_t bytes) const;
  bool is_cancelled() const;
  void open_copy(MDB_env* source);
  Status rename_copy(MDB_env* source);
  void release_old_file();
  void fail(int rc);
  void end(Compaction::State state, std::string error = {});
  void discard_copy();

  const std::string directory_;
  const LmdbTables& tables_;
  const size_t step_bytes_;
  const uint64_t headroom_bytes_;  // what must stay free for the log, and for the reserves of both files
  const DiskFaults* const faults_;

  std::unique_ptr<LmdbCopy> copy_;
  bool is_renamed_ = false;
  MDB_env* old_env_ = nullptr;
  std::unique_ptr<PosixFile> old_file_;

  mutable std::mutex mutex_;
  Compaction progress_;
  bool is_cancelled_ = false;
};

}  // namespace atolldb::storage
