#include "storage/tables/lmdb_copy.h"

#include <algorithm>

#include "crdt/base/ensure.h"
#include "storage/files/sync_in_pieces.h"
#include "storage/tables/lmdb_touch.h"
#include "storage/tables/row_format.h"

namespace atolldb::storage {
namespace {

constexpr size_t kCatchUpStepsMax = 8;

// A damaged size could lead the copy beyond the end of the file.
bool has_possible_sizes(const ReadTxn& at) {
  return at.key().size() <= kStoredKeyBytesMax &&
         (at.data().size() <= stored_size(RowKind::first, kChunkBytes) || at.key() == kCheckpointKey);
}

}  // namespace

LmdbCopy::~LmdbCopy() {
  if (env_ != nullptr) mdb_env_close(env_);
}

int LmdbCopy::open(const std::string& directory) {
  LmdbTables own;
  int rc = open_environment(directory, map_bytes_of(source_), env_);
  if (rc == 0) rc = open_tables(env_, own);
  if (rc != 0) return rc;
  ensure(own == tables_, "LMDB numbers tables in the order in which they are opened");
  ReadTxn source(source_);
  for (const MDB_dbi table : tables_.trees())
    trees_[table].is_complete = source.seek(table, {}) == MDB_NOTFOUND;
  return mdb_env_set_flags(env_, MDB_NOSYNC, 1);  // A crash discards an incomplete copy anyway.
}

// Runs one transaction, and repeats it with a larger map if necessary.
int LmdbCopy::write(const std::function<int(MDB_txn*)>& change) {
  const auto attempt = [&] {
    WriteTxn txn(env_);
    const int rc = txn.begun() != 0 ? txn.begun() : change(txn.get());
    return rc != 0 ? rc : txn.commit();
  };
  int rc = attempt();
  while (rc == MDB_MAP_FULL) {
    rc = mdb_env_set_mapsize(env_, 2 * map_bytes_of(env_));
    if (rc == 0) rc = attempt();
  }
  return rc;
}

int LmdbCopy::repeat(const TreeChanges& changes) {
  for (auto at = changes.begin; at != changes.end; ++at)
    written_bytes_ += at.key().size() + (*at).value.size();
  const Position& position = trees_[changes.table];
  const auto last_key = position.is_complete ? std::nullopt : std::optional<BytesView>(position.last_key);
  return write([&](MDB_txn* txn) { return write_changes(txn, changes, last_key); });
}

int LmdbCopy::copy(MDB_dbi table, Position& position, size_t bytes_max) {
  const Bytes from = position.last_key;
  return write([&](MDB_txn* txn) {
    MDB_cursor* end = nullptr;  // LMDB closes this cursor with its transaction.
    ReadTxn at(source_);
    int rc = mdb_cursor_open(txn, table, &end);
    if (rc == 0) rc = at.seek(table, from);
    if (rc == 0 && at.key() == from) rc = at.next();
    BytesView last = from;
    for (size_t bytes = 0; rc == 0 && bytes < bytes_max; rc = at.next()) {
      if (!has_possible_sizes(at) || at.key() <= last) return MDB_CORRUPTED;
      touch_value(at.data());
      MDB_val key = to_val(at.key()), data = to_val(at.data());
      if (const int put = mdb_cursor_put(end, &key, &data, MDB_APPEND); put != 0) return put;
      last = at.key();
      bytes += last.size() + at.data().size();
    }
    position = {Bytes(last), rc == MDB_NOTFOUND};
    return position.is_complete ? 0 : rc;
  });
}

// A step is larger by what the source has written meanwhile, so that the copy outruns a growing source.
int LmdbCopy::step() {
  const auto is_copied = [](const auto& tree) { return tree.second.is_complete; };
  const auto next = std::ranges::find_if_not(trees_, is_copied);
  const size_t extra = std::min(std::exchange(written_bytes_, 0), kCatchUpStepsMax * step_bytes_);
  int rc = next == trees_.end() ? 0 : copy(next->first, next->second, step_bytes_ + extra);
  is_complete_ = std::ranges::all_of(trees_, is_copied);
  if (rc == 0 && is_complete()) rc = finish();
  const SyncInPieces pieces;
  return rc != 0 ? rc : mdb_env_sync(env_, 1);
}

// The runs and the checkpoint's entry are small and change all the time, so they are copied last. A damaged
// key can make a search skip entries, which comparing the numbers of entries reveals.
int LmdbCopy::finish() {
  for (const MDB_dbi table : tables_.runs)
    for (Position position; !position.is_complete;)
      if (const int rc = copy(table, position, step_bytes_); rc != 0) return rc;
  ReadTxn source(source_);
  if (source.seek(tables_.meta(), kCheckpointKey) != 0 || source.key() != kCheckpointKey)
    return MDB_CORRUPTED;
  const int rc = write([&](MDB_txn* txn) {
    MDB_val key = to_val(source.key()), data = to_val(source.data());
    return mdb_put(txn, tables_.meta(), &key, &data, 0);
  });
  if (rc != 0) return rc;
  const ReadTxn own(env_);
  for (const MDB_dbi table : tables_.all())
    if (own.stat(table).ms_entries != source.stat(table).ms_entries) return MDB_CORRUPTED;
  return mdb_env_set_flags(env_, MDB_NOSYNC, 0);
}

uint32_t LmdbCopy::percent() const {
  const auto entries = [this](MDB_env* of) {
    const ReadTxn txn(of);
    uint64_t sum = 0;
    for (const MDB_dbi table : tables_.trees()) sum += txn.stat(table).ms_entries;
    return sum;
  };
  return static_cast<uint32_t>(100 * entries(env_) / (entries(source_) + 1));
}

}  // namespace atolldb::storage
