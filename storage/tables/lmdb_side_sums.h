#pragma once
// LMDB does not verify the structure of its pages. A flipped bit there can hide rows of a side tree, and
// reads would return their older versions. Each side tree therefore has a stored sum of its rows' checksums.
//
// Invariant: a sum changes in the same transaction as its side tree. A missing sum is zero.

#include "storage/tables/head_filter.h"
#include "storage/tables/lmdb_file.h"

namespace atolldb::storage {

// Reads a short row of the table `filters`. Returns nothing if the row is absent or damaged.
std::optional<BytesView> read_intact(ReadTxn& txn, MDB_dbi table, BytesView key);

uint64_t stored_side_sum(ReadTxn& txn, const LmdbTables& tables, size_t side);
// Returns the changes of the table `filters` that must be written together with the step.
Memtable plan_side_sums(MDB_env* env, const LmdbTables& tables, const LmdbStep& step);
// Reads the whole side tree. Returns MDB_CORRUPTED if its rows do not match its sum or its filter.
int verify_side_tree(ReadTxn& txn, const LmdbTables& tables, size_t side, const HeadFilter& filter);

}  // namespace atolldb::storage
