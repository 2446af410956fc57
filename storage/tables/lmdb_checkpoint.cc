#include "storage/tables/lmdb_checkpoint.h"

#include <algorithm>
#include <vector>

#include "crdt/base/big_endian.h"
#include "storage/files/sync_in_pieces.h"
#include "storage/tables/row_format.h"
#include "storage/tables/run_format.h"

namespace atolldb::storage {
namespace {

// Writes one table's changes in key order.
class TableWriter {
 public:
  TableWriter(MDB_txn* txn, const TreeChanges& changes, std::optional<BytesView> last_key = std::nullopt)
      : txn_(txn), dbi_(changes.table), summarize_(changes.summarize), last_key_(last_key) {}
  ~TableWriter() {
    if (cursor_) mdb_cursor_close(cursor_);
  }
  TableWriter(const TableWriter&) = delete;
  TableWriter& operator=(const TableWriter&) = delete;

  int erase(const Memtable::Ranges& ranges) {
    int rc = ranges.empty() ? 0 : open();
    for (auto range = ranges.begin(); rc == 0 && range != ranges.end(); ++range)
      rc = erase_range(range->first, range->second);
    return rc;
  }

  // Writes up to `rows_max` rows, and advances `at` past them.
  int write(Memtable::Iterator& at, const Memtable::Iterator& end, size_t rows_max = SIZE_MAX) {
    int rc = open();
    for (; rc == 0 && rows_max > 0 && at != end; ++at, --rows_max) {
      at.prefetch();
      const Memtable::Entry change = *at;
      rc = change.erased ? erase(change.key) : put(change.key, change.value);
    }
    return rc;
  }

 private:
  int open() {
    if (const int rc = mdb_cursor_open(txn_, dbi_, &cursor_); rc != 0) return rc;
    MDB_val key, data;
    const int last = mdb_cursor_get(cursor_, &key, &data, MDB_LAST);
    if (last == 0) end_.assign(to_view(key));
    return last == MDB_NOTFOUND ? 0 : last;
  }

  // A summary changes in the same transaction as its row, so it is never outdated.
  int put(BytesView row_key, BytesView value) {
    StoredKey key(row_key);
    has_replaced_large_ = false;
    if (const int rc = put_value(key, value); rc != 0) return rc;
    const bool is_large = stored_size(RowKind::whole, value.size()) > kInPageBytesMax;
    if (!is_large && !has_replaced_large_) return 0;
    const Bytes summary = is_large && summarize_ != nullptr ? summarize_(row_key, value) : Bytes();
    if (summary.empty() || stored_size(RowKind::more, summary.size()) > kInPageBytesMax)
      return erase_chunks(key, kSummaryChunk);
    key.set_chunk(kSummaryChunk);
    return put_chunk(key, {RowKind::more, summary}, 0);
  }

  int put_value(StoredKey& key, BytesView value) {
    if (value.size() <= kChunkBytes)
      return put_chunk(key, {RowKind::whole, value, static_cast<uint32_t>(value.size())}, 1);
    const size_t chunks = (value.size() + kChunkBytes - 1) / kChunkBytes;
    for (size_t i = 0; i < chunks; ++i) {
      key.set_chunk(static_cast<uint16_t>(i));
      const StoredRow row{i == 0 ? RowKind::first : RowKind::more, value.substr(i * kChunkBytes, kChunkBytes),
                          static_cast<uint32_t>(value.size())};
      if (const int rc = put_chunk(key, row, chunks); rc != 0) return rc;
    }
    return 0;
  }

  // Chunk 0 also clears what an older, longer value left behind the new one's `chunks`.
  int put_chunk(const StoredKey& key, const StoredRow& row, size_t chunks) {
    if (last_key_ && key.view() > *last_key_) return 0;
    MDB_val k = to_val(key.view());
    MDB_val data{stored_size(row.kind, row.payload.size()), nullptr};
    int rc;
    if (key.view() > BytesView(end_)) {
      rc = mdb_cursor_put(cursor_, &k, &data, MDB_RESERVE | MDB_APPEND);
      end_.assign(key.view());
    } else {
      MDB_val held{data.mv_size, nullptr};
      rc = mdb_cursor_put(cursor_, &k, &held, MDB_RESERVE | MDB_NOOVERWRITE);
      if (rc == MDB_KEYEXIST) {
        if (is_stored(key, to_view(held), row)) return 0;
        has_replaced_large_ |= held.mv_size > kInPageBytesMax;
        unsigned where = MDB_CURRENT;  // the refused put has left the cursor there
        if (row.kind != RowKind::more && chunks_of(to_view(held)) > chunks) {
          if ((rc = erase_chunks(key, chunks)) != 0) return rc;
          where = 0;
        }
        rc = mdb_cursor_put(cursor_, &k, &data, MDB_RESERVE | where);
      } else {
        data = held;
      }
    }
    if (rc == 0) encode_row(static_cast<char*>(data.mv_data), key.view(), row);
    return rc;
  }

  // A merge begins again after a restart, and need not rewrite the pages that it has already written.
  static bool is_stored(const StoredKey& key, BytesView held, const StoredRow& row) {
    // Larger rows have pages of their own, which a comparison might have to read from the disk.
    if (row.kind != RowKind::whole || held.size() > kRunPartBytes || !held.ends_with(row.payload))
      return false;
    const std::optional<StoredRow> intact = decode_row(key.view(), held);
    return intact && intact->kind == row.kind && intact->payload.size() == row.payload.size();
  }

  // By what its first chunk says; a damaged one is taken for the longest, so that nothing of it stays.
  static size_t chunks_of(BytesView stored_first) {
    if (stored_first.size() < kRowHeadBytes) return SIZE_MAX;
    if (static_cast<RowKind>(stored_first[1]) == RowKind::whole) return 1;
    return SIZE_MAX;
  }

  int erase_chunks(StoredKey key, size_t from) {
    for (size_t i = from; i <= UINT16_MAX; ++i) {
      key.set_chunk(static_cast<uint16_t>(i));
      MDB_val k = to_val(key.view());
      const int rc = mdb_del(txn_, dbi_, &k, nullptr);
      if (rc == MDB_NOTFOUND) break;
      if (rc != 0) return rc;
    }
    return 0;
  }

  int erase(BytesView row_key) {
    const StoredKey key(row_key);
    MDB_val k = to_val(key.view()), data;
    int rc = mdb_cursor_get(cursor_, &k, &data, MDB_SET_KEY);
    if (rc == MDB_NOTFOUND) return 0;
    if (rc != 0) return rc;
    const size_t chunks = chunks_of(to_view(data));
    rc = mdb_cursor_del(cursor_, 0);
    if (rc == 0 && data.mv_size > kInPageBytesMax) rc = erase_chunks(key, kSummaryChunk);
    return rc == 0 && chunks > 1 ? erase_chunks(key, 1) : rc;
  }

  int erase_range(BytesView from, BytesView to) {
    // Chunks of a key that `to` continues may lie behind the first row that stays: they go by name.
    std::vector<std::pair<Bytes, size_t>> continued;
    MDB_val k = to_val(from), data;
    int rc = mdb_cursor_get(cursor_, &k, &data, from.empty() ? MDB_FIRST : MDB_SET_RANGE);
    for (; rc == 0; rc = mdb_cursor_get(cursor_, &k, &data, MDB_NEXT)) {
      const BytesView stored = to_view(k);
      if (stored.size() <= kChunkNumberBytes) continue;
      const BytesView key = stored.substr(0, stored.size() - kChunkNumberBytes);
      const uint16_t chunk = chunk_of(stored);
      if (key >= to && chunk == 0) break;
      if (key < from || key >= to) continue;
      if (to.starts_with(key)) {
        if (continued.empty() || continued.back().first != key) continued.emplace_back(key, 0);
        continued.back().second = size_t{chunk} + 1;
      }
      if (const int deleted = mdb_cursor_del(cursor_, 0); deleted != 0) return deleted;
    }
    if (rc != 0 && rc != MDB_NOTFOUND) return rc;
    for (const auto& [key, chunk_number] : continued)
      if (const int erased = erase_chunks(StoredKey(key), chunk_number); erased != 0) return erased;
    return 0;
  }

  MDB_txn* txn_;
  MDB_dbi dbi_;
  Summarizer summarize_;
  bool has_replaced_large_ = false;  // The current put() has replaced an entry that may have a summary.
  std::optional<BytesView> last_key_;
  MDB_cursor* cursor_ = nullptr;
  Bytes end_;  // no stored key is greater
};

// A transaction keeps its dirty pages sorted by number and takes them from several sorted lists in turn: each
// page of a later list pushes all behind it aside. Small transactions within the large one keep that short.
constexpr size_t kNestedRows = 1024;

int write_nested(MDB_env* env, MDB_txn* txn, const TreeChanges& changes) {
  int rc = TableWriter(txn, changes).erase(changes.erased);
  for (Memtable::Iterator at = changes.begin; rc == 0 && at != changes.end;) {
    WriteTxn nested(env, txn);
    rc = nested.begun();
    if (rc == 0) rc = TableWriter(nested.get(), changes).write(at, changes.end, kNestedRows);
    if (rc == 0) rc = nested.commit();
  }
  return rc;
}

int put_entry(MDB_txn* txn, MDB_dbi dbi, BytesView stored_key, BytesView payload, unsigned flags) {
  MDB_val key = to_val(stored_key), data{stored_size(RowKind::whole, payload.size()), nullptr};
  const int rc = mdb_put(txn, dbi, &key, &data, MDB_RESERVE | flags);
  if (rc == 0) encode_row(static_cast<char*>(data.mv_data), stored_key, {RowKind::whole, payload});
  return rc;
}

Bytes run_part_key(uint32_t run, uint32_t part) {
  Bytes key;
  append_big_endian(key, run, 4);
  append_big_endian(key, part, 4);
  return key;
}

int append_run(MDB_txn* txn, MDB_dbi dbi, uint32_t run, const Memtable& rows) {
  uint32_t part = 0;
  return write_run(rows, [&](BytesView bytes) {
    return put_entry(txn, dbi, run_part_key(run, part++), bytes, MDB_APPEND);
  });
}

int commit(WriteTxn& txn, const LmdbTables& tables, const CheckpointState& state) {
  if (const int rc = put_entry(txn.get(), tables.meta(), kCheckpointKey, encode(state), 0); rc != 0)
    return rc;
  const SyncInPieces pieces;
  return txn.commit();
}

// LMDB frees every page that the table names, so a damaged table would free other tables' pages.
int drop_runs(MDB_txn* txn, MDB_dbi table, uint32_t runs) {
  const int rc = visit_runs(txn, table, runs, [](uint32_t, const MDB_val&, const MDB_val&) {});
  return rc != 0 ? rc : mdb_drop(txn, table, 0);
}

}  // namespace

std::vector<MDB_dbi> LmdbTables::trees() const {
  std::vector<MDB_dbi> out(sides.begin(), sides.end());
  for (const MDB_dbi table : {filters, rows(), meta()}) out.push_back(table);
  return out;
}

std::vector<MDB_dbi> LmdbTables::all() const {
  std::vector<MDB_dbi> out = trees();
  for (const MDB_dbi table : runs) out.push_back(table);
  return out;
}

int write_changes(MDB_txn* txn, const TreeChanges& changes, std::optional<BytesView> last_key) {
  Memtable::Iterator at = changes.begin;
  const int rc = TableWriter(txn, changes).erase(changes.erased);
  return rc != 0 ? rc : TableWriter(txn, changes, last_key).write(at, changes.end);
}

int visit_runs(MDB_txn* txn, MDB_dbi table, uint32_t runs, const RunVisitor& visit) {
  MDB_cursor* cursor = nullptr;
  if (const int rc = mdb_cursor_open(txn, table, &cursor); rc != 0) return rc;
  uint32_t run = 0, part = 0;
  MDB_val key, data;
  int rc = mdb_cursor_get(cursor, &key, &data, MDB_FIRST);
  for (; rc == 0; rc = mdb_cursor_get(cursor, &key, &data, MDB_NEXT), ++part) {
    if (part > 0 && to_view(key) == run_part_key(run + 1, 0)) ++run, part = 0;
    if (run >= runs || to_view(key) != run_part_key(run, part)) break;
    visit(run, key, data);
  }
  mdb_cursor_close(cursor);
  const bool all = rc == MDB_NOTFOUND && run + (part > 0 ? 1 : 0) == runs;
  return all ? 0 : rc == 0 || rc == MDB_NOTFOUND ? MDB_CORRUPTED : rc;
}

// LMDB has room for 131,072 dirty pages. Beyond that, it writes pages ahead of the commit, but only those of
// the innermost transaction. If that transaction has too few, the step is repeated without nested
// transactions.
int write_step(MDB_env* env, const LmdbTables& tables, const LmdbStep& step, const CheckpointState& state) {
  const auto attempt = [&](bool nests) {
    WriteTxn txn(env);
    int rc = txn.begun();
    if (rc == 0 && step.run != nullptr)
      rc = append_run(txn.get(), tables.runs[state.generation % 2], state.runs - 1, *step.run);
    for (const TreeChanges& changes : step.trees)
      if (rc == 0)
        rc = nests ? write_nested(env, txn.get(), changes) : write_changes(txn.get(), changes, std::nullopt);
    if (rc == 0 && step.dropped_runs > 0)
      rc = drop_runs(txn.get(), tables.runs[(state.generation + 1) % 2], step.dropped_runs);
    return rc != 0 ? rc : commit(txn, tables, state);
  };
  const int rc = attempt(true);
  return rc == MDB_TXN_FULL ? attempt(false) : rc;
}

}  // namespace atolldb::storage
