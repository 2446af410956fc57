#include "storage/tables/lmdb_side_sums.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "storage/tables/row_format.h"

namespace atolldb::storage {
namespace {

Bytes side_sum_key(size_t side) { return Bytes("sum") + static_cast<char>(side); }

// The stored checksum counts even if the row is damaged, so that the repair of that row keeps the sum right.
uint64_t stored_checksum(BytesView data) {
  uint64_t checksum = 0;
  if (data.size() >= kRowHeadBytes)
    std::memcpy(&checksum, data.data() + kRowHeadBytes - sizeof checksum, sizeof checksum);
  return checksum;
}

// This function selects the same entries as the erasure of a range in lmdb_checkpoint.cc.
uint64_t sum_of_range(ReadTxn& txn, MDB_dbi table, BytesView from, BytesView to) {
  uint64_t sum = 0;
  for (int rc = txn.seek(table, from); rc == 0; rc = txn.next()) {
    if (txn.key().size() <= kChunkNumberBytes) continue;
    const BytesView key = txn.key().substr(0, txn.key().size() - kChunkNumberBytes);
    if (key >= to && chunk_of(txn.key()) == 0) break;
    if (from <= key && key < to) sum += stored_checksum(txn.data());
  }
  return sum;
}

uint64_t change_of_sum(ReadTxn& txn, const TreeChanges& changes) {
  ensure(changes.erased.empty() || changes.begin == changes.end,
         "a step changes a side tree's ranges or its rows");
  uint64_t change = 0;
  for (const auto& [from, to] : changes.erased) change -= sum_of_range(txn, changes.table, from, to);
  Bytes encoded;
  bool is_past_end = false;
  for (auto at = changes.begin; at != changes.end; ++at) {
    const Memtable::Entry row = *at;
    const StoredKey key(row.key);
    is_past_end = is_past_end || txn.seek(changes.table, key.view()) != 0;
    if (!is_past_end && txn.key() == key.view()) change -= stored_checksum(txn.data());
    if (row.erased) continue;
    encoded.resize(stored_size(RowKind::whole, row.value.size()));
    encode_row(encoded.data(), key.view(), {RowKind::whole, row.value});
    change += stored_checksum(encoded);
  }
  return change;
}

bool is_intact_in_page(const ReadTxn& at) {
  return at.data().size() <= kInPageBytesMax && decode_row(at.key(), at.data());
}

}  // namespace

std::optional<BytesView> read_intact(ReadTxn& txn, MDB_dbi table, BytesView key) {
  const StoredKey stored(key);
  if (txn.seek(table, stored.view()) != 0 || txn.key() != stored.view() || !is_intact_in_page(txn))
    return std::nullopt;
  return txn.data().substr(kRowHeadBytes);
}

uint64_t stored_side_sum(ReadTxn& txn, const LmdbTables& tables, size_t side) {
  const std::optional<BytesView> sum = read_intact(txn, tables.filters, side_sum_key(side));
  return sum ? read_big_endian(*sum) : 0;
}

Memtable plan_side_sums(MDB_env* env, const LmdbTables& tables, const LmdbStep& step) {
  Memtable sums;
  for (const TreeChanges& changes : step.trees) {
    const auto side =
        static_cast<size_t>(std::ranges::find(tables.sides, changes.table) - tables.sides.begin());
    if (side == kSideTreesMax) continue;
    ReadTxn txn(env);
    ensure(txn.has_begun(), "LMDB gives the checkpointer a read transaction");
    const uint64_t change = change_of_sum(txn, changes);
    Bytes sum;
    append_big_endian(sum, stored_side_sum(txn, tables, side) + change, sizeof change);
    sums.change(side_sum_key(side), std::move(sum));
  }
  return sums;
}

int verify_side_tree(ReadTxn& txn, const LmdbTables& tables, size_t side, const HeadFilter& filter) {
  uint64_t left = stored_side_sum(txn, tables, side);
  int rc = txn.seek(tables.sides[side], {});
  for (; rc == 0; rc = txn.next()) {
    left -= stored_checksum(txn.data());
    const BytesView key = txn.key().substr(0, txn.key().size() - kChunkNumberBytes);
    if (!filter.may_have(HeadFilter::Probe(head_of_row(key))) && is_intact_in_page(txn)) return MDB_CORRUPTED;
  }
  if (rc != MDB_NOTFOUND) return rc;
  return left == 0 ? 0 : MDB_CORRUPTED;
}

}  // namespace atolldb::storage
