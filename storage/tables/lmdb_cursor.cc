#include "storage/tables/lmdb_cursor.h"

#include <unistd.h>

#include "storage/tables/lmdb_file.h"

namespace atolldb::storage {

std::optional<BytesView> find_summary(MDB_cursor* at, BytesView stored_key, BytesView data) {
  if (data.size() <= kInPageBytesMax || stored_key.size() <= kChunkNumberBytes ||
      stored_key.size() > kStoredKeyBytesMax || chunk_of(stored_key) != 0)
    return std::nullopt;
  StoredKey key(stored_key.substr(0, stored_key.size() - kChunkNumberBytes));
  key.set_chunk(kSummaryChunk);
  MDB_val sought = to_val(key.view()), found;
  if (mdb_get(mdb_cursor_txn(at), mdb_cursor_dbi(at), &sought, &found) != 0 ||
      found.mv_size > kInPageBytesMax)
    return std::nullopt;
  const auto summary = decode_row(key.view(), to_view(found));
  return summary ? std::optional(summary->payload) : std::nullopt;
}

// A flipped bit in a key can hide a row from a search. A misled search ends next to the damaged key, so the
// two entries on each side must be in order, and the nearest ones must pass their checksums. `found` is the
// search's result code; if it is 0, the cursor `at` is on `next`.
bool LmdbReader::is_absent(MDB_cursor* at, BytesView key, int found, MDB_val next, MDB_val data,
                           RowChecks& checks, bool is_side_tree) {
  if (found != 0 && found != MDB_NOTFOUND) return disordered();
  bool certain = true;
  MDB_val further, unused;
  if (found == 0) {
    if (to_view(next) <= key) return disordered();
    certain = has_credible_key(at, to_view(next), to_view(data), checks);
    const int rc = mdb_cursor_get(at, &further, &unused, MDB_NEXT);
    if (rc != MDB_NOTFOUND && (rc != 0 || to_view(further) <= to_view(next))) return disordered();
    if (rc == 0 && mdb_cursor_get(at, &further, &unused, MDB_PREV) != 0) return disordered();
  }
  MDB_val before;
  int rc = mdb_cursor_get(at, &before, &data, found == 0 ? MDB_PREV : MDB_LAST);
  if (rc == MDB_NOTFOUND) return certain;
  if (rc != 0 || to_view(before) >= key) return disordered();
  if (is_side_tree && hides_entries(before.mv_data, found == 0 ? next.mv_data : nullptr)) return disordered();
  certain = certain && has_credible_key(at, to_view(before), to_view(data), checks);
  rc = mdb_cursor_get(at, &further, &unused, MDB_PREV);
  if (rc != MDB_NOTFOUND && (rc != 0 || to_view(further) >= to_view(before))) return disordered();
  return certain;
}

void LmdbReader::set_page_bytes(uint64_t bytes) {
  page_bytes = bytes;
  page_mask = std::cmp_less_equal(page_bytes, ::getpagesize()) ? ~(page_bytes - 1) : 0;
}

bool LmdbReader::hides_entries(const void* key, const void* next) const {
  const auto address = reinterpret_cast<uintptr_t>(key);
  if (((address ^ reinterpret_cast<uintptr_t>(next)) & page_mask) == 0) return false;
  return !lists_all_entries({static_cast<const char*>(key) - (address & ~page_mask), page_bytes});
}

Found LmdbReader::assemble(MDB_dbi table, StoredKey& key, const StoredRow& first, Bytes& value) const {
  if (first.length > kRecordBytesMax) return Found::damaged;
  Bytes whole;
  whole.reserve(first.length);
  whole.assign(first.payload);
  for (uint16_t chunk = 1; whole.size() < first.length; ++chunk) {
    key.set_chunk(chunk);
    MDB_val k = to_val(key.view()), data;
    if (mdb_get(txn, table, &k, &data) != 0) return Found::damaged;
    const auto row = decode_row(key.view(), to_view(data));
    if (!row || row->kind != RowKind::more || row->payload.empty()) return Found::damaged;
    whole.append(row->payload);
  }
  if (whole.size() != first.length) return Found::damaged;
  value = std::move(whole);
  return Found::yes;
}

}  // namespace atolldb::storage
