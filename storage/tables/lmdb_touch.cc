#include "storage/tables/lmdb_touch.h"

#include <sys/mman.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <utility>

#include "storage/tables/lmdb_cursor.h"
#include "storage/tables/row_format.h"

namespace atolldb::storage {
namespace {

constexpr size_t kTouchedValueBytesMax = 64U << 10;  // One entry has at most a chunk.
constexpr int kTouchedEntriesMax = 32, kTouchedNeighbours = 2;

bool is_later_chunk(BytesView key) { return key.size() > kChunkNumberBytes && chunk_of(key) != 0; }

// Visits the data of those among the key's first entries that a read needs. Returns LMDB's last result code.
template <typename Visitor>
int visit_needed(MDB_cursor* at, BytesView key_head, Detail detail, const Visitor& visit) {
  MDB_val key = to_val(key_head), data;
  int rc = mdb_cursor_get(at, &key, &data, MDB_SET_RANGE);
  bool is_needed = true;
  for (int i = 0; i < kTouchedEntriesMax && rc == 0 && to_view(key).starts_with(key_head); ++i) {
    if (detail == Detail::summaries && !is_later_chunk(to_view(key)))
      is_needed = !find_summary(at, to_view(key), to_view(data));
    if (is_needed && chunk_of(to_view(key)) != kSummaryChunk) visit(to_view(data));
    rc = mdb_cursor_get(at, &key, &data, MDB_NEXT);
  }
  return rc;
}

void touch_from(MDB_cursor* at, BytesView key_head, Detail detail) {
  MDB_val key, data;
  int rc = visit_needed(at, key_head, detail, touch_value);
  if (rc == 0) mdb_cursor_get(at, &key, &data, MDB_NEXT);
  key = to_val(key_head);
  rc = mdb_cursor_get(at, &key, &data, MDB_SET_RANGE);
  for (int i = 0; i < kTouchedNeighbours && rc == 0; ++i) rc = mdb_cursor_get(at, &key, &data, MDB_PREV);
}

// A sandbox may refuse mincore(). All values then count as cold.
bool is_value_in_memory(BytesView value) {
  constexpr size_t kPageBytesMin = 4096;
  const auto page_bytes = static_cast<size_t>(::getpagesize());
  const size_t offset = reinterpret_cast<uintptr_t>(value.data()) % page_bytes;
  std::array<unsigned char, kTouchedValueBytesMax / kPageBytesMin + 1> pages{};
  pages.fill(1);
  return ::mincore(const_cast<char*>(value.data()) - offset,
                   offset + std::min(value.size(), kTouchedValueBytesMax), pages.data()) == 0 &&
         std::ranges::all_of(pages, [](unsigned char page) { return (page & 1) != 0; });
}

}  // namespace

bool are_rows_in_memory(MDB_cursor* at, BytesView key_head, Detail detail) {
  constexpr size_t kValuePagesPerLeafMin = 8;
  MDB_stat tree;
  if (at == nullptr || mdb_stat(mdb_cursor_txn(at), mdb_cursor_dbi(at), &tree) != 0 ||
      tree.ms_overflow_pages <= tree.ms_leaf_pages * kValuePagesPerLeafMin)
    return false;
  bool are_all = true;
  visit_needed(at, key_head, detail,
               [&](BytesView value) { are_all = are_all && is_value_in_memory(value); });
  return are_all;
}

void touch_value(BytesView value) {
  // The disk gets one request, instead of one for each fault.
  if (std::cmp_greater(value.size(), ::getpagesize())) request_value(value);
  await_value(value);
}

void request_value(BytesView value) {
  const size_t offset = reinterpret_cast<uintptr_t>(value.data()) % static_cast<size_t>(::getpagesize());
  ::madvise(const_cast<char*>(value.data()) - offset, offset + std::min(value.size(), kTouchedValueBytesMax),
            MADV_WILLNEED);
}

void await_value(BytesView value) {
  const auto page_bytes = static_cast<size_t>(::getpagesize());
  value = value.substr(0, kTouchedValueBytesMax);
  const volatile char* const bytes = value.data();
  for (size_t at = 0; at < value.size(); at += page_bytes)
    static_cast<void>(bytes[at] + bytes[std::min(at + page_bytes, value.size()) - 1]);
}

void touch_rows(MDB_env* env, MDB_dbi rows, BytesView key_head, Detail detail) {
  MDB_txn* txn = nullptr;
  if (mdb_txn_begin(env, nullptr, MDB_RDONLY, &txn) != 0) return;
  if (MDB_cursor* at = nullptr; mdb_cursor_open(txn, rows, &at) == 0) {
    touch_from(at, key_head, detail);
    mdb_cursor_close(at);
  }
  mdb_txn_abort(txn);
}

}  // namespace atolldb::storage
