#pragma once
// Reads the rows of one LMDB table, and verifies their checksums and their order.

#include <algorithm>

#include "storage/tables/lmdb_checkpoint.h"
#include "storage/tables/merged_walk.h"
#include "storage/tables/row_checks.h"

namespace atolldb::storage {

// Returns the intact summary of the row that begins with this entry. The cursor does not move.
std::optional<BytesView> find_summary(MDB_cursor* at, BytesView stored_key, BytesView data);

// Works like RowChecks::is_other_row(). A summary proves its row's key, so that row's pages are not read.
inline bool has_credible_key(MDB_cursor* at, BytesView key, BytesView data, RowChecks& checks) {
  return (data.size() > kInPageBytesMax && checks.is_worth_verifying(key, data) &&
          find_summary(at, key, data)) ||
         checks.is_other_row(key, data);
}

// The cursors of one read transaction share this state. It does not own the transaction.
struct LmdbReader {
  MDB_txn* txn = nullptr;
  uint64_t page_bytes = 0;  // A file keeps the page size of the machine that has created it.
  // This mask gives the page of an address. It is 0 if the map may not be aligned to the file's pages.
  uintptr_t page_mask = 0;
  bool is_disordered = false;

  void set_page_bytes(uint64_t bytes);
  bool is_absent(MDB_cursor* at, BytesView key, int found, MDB_val next, MDB_val data, RowChecks& checks,
                 bool is_side_tree = false);
  // Returns whether the page of a side tree's key hides entries before the `next` key, which is null at the
  // end.
  bool hides_entries(const void* key, const void* next) const;
  Found assemble(MDB_dbi table, StoredKey& key, const StoredRow& first, Bytes& value) const;
  bool disordered() {
    is_disordered = true;
    return false;
  }
};

class LmdbCursor final : public Table::Cursor {
 public:
  LmdbCursor(LmdbReader& reader, MDB_dbi dbi, bool is_side_tree = false)
      : reader_(reader), dbi_(dbi), is_side_tree_(is_side_tree) {}
  ~LmdbCursor() override {
    if (cursor_) mdb_cursor_close(cursor_);
  }
  LmdbCursor(const LmdbCursor&) = delete;
  LmdbCursor& operator=(const LmdbCursor&) = delete;

  // Begins a walk in the current read transaction, and forgets the previous walk.
  void open(BytesView key_head) {
    checks_ = RowChecks(key_head);
    valid_ = false;
    key_ = {};
    stored_key_ = data_ = {};
    steps_ = 0;
    MDB_txn* txn = reader_.txn;
    const int rc = cursor_ ? mdb_cursor_renew(txn, cursor_) : mdb_cursor_open(txn, dbi_, &cursor_);
    sound_ = rc == 0 || reader_.disordered();
  }
  MDB_dbi table() const { return dbi_; }
  bool holds_large_value() const { return !assembled_.empty(); }

  void seek(BytesView from) override {
    if (!cursor_) return;
    stored_key_ = to_val(from);
    int rc = step(from.empty() ? MDB_FIRST : MDB_SET_RANGE);
    if (!from.empty() && (rc != 0 || to_view(stored_key_) != from)) {
      if (!reader_.is_absent(cursor_, from, rc, stored_key_, data_, checks_, is_side_tree_)) sound_ = false;
      if (rc == 0 && !go_back()) rc = step(MDB_SET_RANGE);
    }
    settle(rc);
    // If `from` is a stored key plus zero bytes, that key's chunk number can make it sort after `from`.
    while (valid_ && key_ < from) next();
  }
  void next() override {
    const void* const before = stored_key_.mv_data;
    settle(step(MDB_NEXT));
    if (valid_ && ++steps_ > kStepsOfPointRead && page_of(before) != page_of(stored_key_.mv_data))
      prefetch_page();
  }
  // The forward search checks the neighbours of `to` for damage.
  void seek_before(BytesView to) override {
    if (!cursor_) return;
    seek(to);
    sound();
    if (valid_) return previous();
    settle<MDB_PREV>(step(MDB_LAST));
  }
  void previous() override { settle<MDB_PREV>(step(MDB_PREV)); }

  Found read(BytesView& value) override {
    const auto& row = checks_.decode(to_view(stored_key_), to_view(data_));
    if (!row || row->kind == RowKind::more) return Found::damaged;
    if (row->kind == RowKind::whole) {
      value = row->payload;
      return Found::yes;
    }
    StoredKey stored(key_);
    const Found found = reader_.assemble(dbi_, stored, *row, assembled_);
    if (found == Found::yes) value = assembled_;
    return found;
  }

  bool read_summary(BytesView& summary) override {
    const std::optional<BytesView> found = find_summary(cursor_, to_view(stored_key_), to_view(data_));
    if (found) summary = *found;
    return found.has_value();
  }

  // The row at which a walk stops is not read, but is verified, because its key may be damaged.
  bool sound() override {
    if (valid_ && !has_credible_key(cursor_, to_view(stored_key_), to_view(data_), checks_)) sound_ = false;
    return sound_;
  }

 private:
  // Moves the cursor forward to stored_key_, after is_absent() has left it up to two entries earlier. This is
  // much cheaper than a new search. Returns false if the entry was not reached.
  bool go_back() {
    MDB_val key, data;
    int rc = mdb_cursor_get(cursor_, &key, &data, MDB_GET_CURRENT);
    for (int steps = 0; steps < 2 && rc == 0 && key.mv_data != stored_key_.mv_data; ++steps)
      rc = mdb_cursor_get(cursor_, &key, &data, MDB_NEXT);
    return rc == 0 && key.mv_data == stored_key_.mv_data;
  }

  static constexpr size_t kLineBytes = 64;
  uintptr_t page_of(const void* at) const { return reinterpret_cast<uintptr_t>(at) & reader_.page_mask; }

  // A page stores its entries in no order, so without prefetching nearly each would be a cache miss.
  void prefetch_page() const {
    const auto* const key = static_cast<const char*>(stored_key_.mv_data);
    const char* const page = key - (reinterpret_cast<uintptr_t>(key) - page_of(key));
    for (size_t line = 0; line < reader_.page_bytes; line += kLineBytes) __builtin_prefetch(page + line);
  }

  // Moves on in the direction `kStep` until the cursor is at the first chunk of a row. `rc` is the result of
  // the step before. A later chunk must verify, because it could be a first chunk with a damaged key.
  template <MDB_cursor_op kStep = MDB_NEXT>
  void settle(int rc) {
    const BytesView row = key_;
    for (; rc == 0; rc = step(kStep)) {
      const BytesView stored = to_view(stored_key_);
      key_ = stored.substr(0, stored.size() - std::min(stored.size(), kChunkNumberBytes));
      if (!key_.empty() && chunk_of(stored) == 0) break;
      // The checkpoint entry is not a row. Other entries are later chunks, usually of the previous row.
      if (kStep == MDB_NEXT && (stored == kCheckpointKey || key_ == row)) continue;
      const auto chunk = decode_row(stored, to_view(data_));
      if (!chunk || chunk->kind != RowKind::more) sound_ = false;
    }
    valid_ = rc == 0;
  }

  int step(MDB_cursor_op op) {
    const BytesView before = to_view(stored_key_);
    const int rc = mdb_cursor_get(cursor_, &stored_key_, &data_, op);
    if (rc != 0 && rc != MDB_NOTFOUND) sound_ = reader_.disordered();
    if (rc == 0 && op == MDB_NEXT && to_view(stored_key_) <= before) sound_ = reader_.disordered();
    if (rc == 0 && op == MDB_PREV && to_view(stored_key_) >= before) sound_ = reader_.disordered();
    if (is_side_tree_ && op == MDB_NEXT &&
        reader_.hides_entries(before.data(), rc == 0 ? stored_key_.mv_data : nullptr))
      sound_ = reader_.disordered();
    if (is_side_tree_ && op == MDB_PREV && rc == 0 &&
        reader_.hides_entries(stored_key_.mv_data, before.data()))
      sound_ = reader_.disordered();
    return rc;
  }

  LmdbReader& reader_;
  MDB_dbi dbi_;
  bool is_side_tree_;
  RowChecks checks_{BytesView()};
  MDB_cursor* cursor_ = nullptr;
  MDB_val stored_key_{}, data_{};
  Bytes assembled_;
  size_t steps_ = 0;
  bool sound_ = true;
};

}  // namespace atolldb::storage
