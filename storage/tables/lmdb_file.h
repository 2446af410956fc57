#pragma once
// Opens an LMDB environment with the store's tables, and measures how much of its file is in use. Functions
// that return an `int` return LMDB's result codes.

#include <string>

#include "storage/tables/lmdb_checkpoint.h"

namespace atolldb::storage {

inline constexpr MDB_dbi kFreePages = 0;  // LMDB's free list; each record begins with its number of pages

// The map is smaller than `map_bytes` if the address space has no room for it. `env` stays null on failure.
int open_environment(const std::string& directory, uint64_t map_bytes, MDB_env*& env);
// Creates the tables that are missing.
int open_tables(MDB_env* env, LmdbTables& tables);

// A read transaction, with one cursor at a time.
class ReadTxn {
 public:
  explicit ReadTxn(MDB_env* env) : rc_(mdb_txn_begin(env, nullptr, MDB_RDONLY, &txn_)) {}
  ~ReadTxn();
  ReadTxn(const ReadTxn&) = delete;
  ReadTxn& operator=(const ReadTxn&) = delete;

  // Moves to the first entry whose key is at least `from`.
  int seek(MDB_dbi table, BytesView from);
  int next() { return mdb_cursor_get(cursor_, &key_, &data_, MDB_NEXT); }
  // Moves to the last entry whose key is below `to`.
  int seek_before(MDB_dbi table, BytesView to);
  int previous() { return mdb_cursor_get(cursor_, &key_, &data_, MDB_PREV); }
  MDB_cursor* cursor() const { return cursor_; }
  BytesView key() const { return to_view(key_); }
  BytesView data() const { return to_view(data_); }
  MDB_txn* get() const { return txn_; }
  bool has_begun() const { return rc_ == 0; }
  MDB_stat stat(MDB_dbi table) const;

 private:
  MDB_txn* txn_ = nullptr;
  const int rc_;
  MDB_cursor* cursor_ = nullptr;
  MDB_val key_{}, data_{};
};

inline bool are_large_values_many(const MDB_stat& table) {
  constexpr size_t kLeavesPerValuePageMax = 16;
  return table.ms_overflow_pages * kLeavesPerValuePageMax > table.ms_leaf_pages;
}

// Returns whether the entries that a leaf page lists fill its used space. Otherwise, damage hides entries.
// Requires: the table has no large values.
bool lists_all_entries(BytesView leaf_page);

uint64_t map_bytes_of(MDB_env* env);
// The size of the file, without the reserve behind its end.
uint64_t file_bytes(MDB_env* env);
// The size of the pages that belong to no table. The time for this does not depend on their number.
uint64_t free_page_bytes(MDB_env* env, const LmdbTables& tables);

// Estimates what a compaction would free: the free pages, and the unused parts of the pages of rows. It takes
// a new sample of those pages whenever the table of rows has changed by a few percent.
class ReclaimableSpace {
 public:
  uint64_t estimate(MDB_env* env, const LmdbTables& tables);

 private:
  MDB_stat sampled_{};  // the table of rows at the last sample
  double unused_share_ = 0;
};

}  // namespace atolldb::storage
