#pragma once
// Copies the tables of an LMDB environment into the full pages of a new one, in steps between which the
// source may change. No snapshot stays open, because the source could not reuse any page meanwhile.
//
// Invariant: each table of the copy equals the source's table up to the last copied key, and has no later
// entry. Entries are copied with their checksums, so a damaged row stays recognizable.
//
// Only the source's writer may use this class. Functions return LMDB's result codes. After an error, the copy
// must be discarded.

#include <map>
#include <string>

#include "storage/tables/lmdb_file.h"

namespace atolldb::storage {

class LmdbCopy {
 public:
  LmdbCopy(MDB_env* source, const LmdbTables& tables, size_t step_bytes)
      : source_(source), tables_(tables), step_bytes_(step_bytes) {}
  ~LmdbCopy();
  LmdbCopy(const LmdbCopy&) = delete;
  LmdbCopy& operator=(const LmdbCopy&) = delete;

  int open(const std::string& directory);
  // Copies and syncs the next entries. MDB_CORRUPTED means that the source's tree is damaged.
  int step();
  // Repeats changes that the source has committed. Every change of its trees must come here.
  int repeat(const TreeChanges& changes);
  // Returns whether the last step has made the copy equal to the source, which must not change any more.
  bool is_complete() const { return is_complete_; }
  uint32_t percent() const;
  MDB_env* env() const { return env_; }
  // The caller must close the environment. Its tables have the same handles as those of the source.
  MDB_env* release() { return std::exchange(env_, nullptr); }

 private:
  struct Position {
    Bytes last_key;
    bool is_complete = false;
  };
  int write(const std::function<int(MDB_txn*)>& change);
  int copy(MDB_dbi table, Position& position, size_t bytes_max);
  int finish();

  MDB_env* const source_;
  const LmdbTables& tables_;
  const size_t step_bytes_;
  MDB_env* env_ = nullptr;
  std::map<MDB_dbi, Position> trees_;
  bool is_complete_ = false;
  size_t written_bytes_ = 0;  // The source has written these bytes since the last step.
};

}  // namespace atolldb::storage
