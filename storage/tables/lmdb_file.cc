#include "storage/tables/lmdb_file.h"

#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <optional>
#include <vector>

#include "crdt/base/prng.h"

namespace atolldb::storage {
namespace {

constexpr unsigned kNamedTables = 5 + kSideTreesMax;
constexpr MDB_dbi kTableOfTables = 1;
constexpr uint64_t kHeaderPages = 2;
constexpr uint64_t kMapBytesMin = 64U << 20;
constexpr int kSampledPages = 128;

// LMDB's interface does not say how full a page is, so the sample reads the pages of LMDB's file format 1.
// Each page begins with this header, and with the offsets of its entries. The entries lie at the page's end.
struct LmdbPageHead {
  size_t number;
  uint16_t unused, flags, free_begin, free_end;
};
constexpr uint16_t kLeafPageFlag = 2;
constexpr size_t kLmdbEntryHeadBytes = 8;  // The header ends with the size of the key, which follows it.

template <typename T>
T stored_at(const char* at) {
  T value;
  std::memcpy(&value, at, sizeof value);
  return value;
}

// Returns the share of a page that further entries of the same size could fill. Returns nothing unless the
// bytes are a current leaf page of the table.
std::optional<double> unused_share_of(BytesView page, size_t number, ReadTxn& txn, MDB_dbi table) {
  const auto head = stored_at<LmdbPageHead>(page.data());
  const size_t key_at = head.free_end + kLmdbEntryHeadBytes;
  if (head.number != number || head.flags != kLeafPageFlag || key_at >= page.size()) return std::nullopt;
  if (head.free_begin < sizeof head + sizeof(uint16_t) || head.free_begin > head.free_end)
    return std::nullopt;
  const BytesView key = page.substr(key_at, stored_at<uint16_t>(page.data() + key_at - sizeof(uint16_t)));
  if (txn.seek(table, key) != 0) return std::nullopt;
  // The address of the key cannot be rounded down to its page, because a file from another machine may have
  // larger pages than those to which the map is aligned.
  if (stored_at<size_t>(txn.key().data() - key_at) != number) return std::nullopt;
  const size_t entries = (head.free_begin - sizeof head) / sizeof(uint16_t), room = page.size() - sizeof head;
  const size_t entries_max = entries * room / (room - static_cast<size_t>(head.free_end - head.free_begin));
  return 1 - static_cast<double>(entries) / static_cast<double>(entries_max);
}

double sample_unused_share(MDB_env* env, ReadTxn& txn, MDB_dbi table) {
  mdb_filehandle_t file = -1;
  mdb_env_get_fd(env, &file);
  Bytes page(txn.stat(table).ms_psize, '\0');
  const uint64_t pages = file_bytes(env) / page.size();
  Prng dice(pages);
  double sum = 0;
  int leaves = 0;
  for (int i = 0; i < kSampledPages; ++i) {
    const size_t number = dice.below(pages);
    if (::pread(file, page.data(), page.size(), static_cast<off_t>(number * page.size())) <= 0) continue;
    const std::optional<double> share = unused_share_of(page, number, txn, table);
    sum += share.value_or(0);
    leaves += share ? 1 : 0;
  }
  return sum / std::max(leaves, 1);
}

bool differs_much(size_t a, size_t b) { return std::max(a, b) - std::min(a, b) > std::max(a, b) / 32; }

int open_with_map(const std::string& directory, uint64_t map_bytes, MDB_env*& env) {
  if (const int rc = mdb_env_create(&env); rc != 0) return rc;
  mdb_env_set_maxdbs(env, kNamedTables);
  mdb_env_set_mapsize(env, map_bytes);
  // Reads are points and short ranges; read-ahead would fill memory with neighbours.
  const int rc = mdb_env_open(env, directory.c_str(), MDB_NOTLS | MDB_NORDAHEAD, 0640);
  if (rc != 0) mdb_env_close(std::exchange(env, nullptr));
  return rc;
}

}  // namespace

int open_environment(const std::string& directory, uint64_t map_bytes, MDB_env*& env) {
  int rc = open_with_map(directory, map_bytes, env);
  while (rc == ENOMEM && map_bytes > kMapBytesMin) rc = open_with_map(directory, map_bytes /= 2, env);
  return rc;
}

int open_tables(MDB_env* env, LmdbTables& tables) {
  WriteTxn txn(env);
  if (txn.begun() != 0) return txn.begun();
  std::vector<std::pair<std::string, MDB_dbi*>> named{{"rows", &tables.parts[0]},
                                                      {"meta", &tables.parts[1]},
                                                      {"runs0", &tables.runs[0]},
                                                      {"runs1", &tables.runs[1]},
                                                      {"filters", &tables.filters}};
  for (size_t side = 0; side < kSideTreesMax; ++side)
    named.emplace_back(std::string("side").append(std::to_string(side)), &tables.sides[side]);
  for (const auto& [name, dbi] : named)
    if (const int rc = mdb_dbi_open(txn.get(), name.c_str(), MDB_CREATE, dbi); rc != 0) return rc;
  // A table with a damaged name would be replaced by an empty table.
  MDB_stat names{};
  if (mdb_stat(txn.get(), kTableOfTables, &names) != 0 || names.ms_entries != kNamedTables)
    return MDB_CORRUPTED;
  return txn.commit();
}

ReadTxn::~ReadTxn() {
  if (cursor_ != nullptr) mdb_cursor_close(cursor_);
  if (txn_ != nullptr) mdb_txn_abort(txn_);
}

int ReadTxn::seek(MDB_dbi table, BytesView from) {
  if (rc_ != 0) return rc_;
  if (cursor_ != nullptr) mdb_cursor_close(std::exchange(cursor_, nullptr));
  if (const int rc = mdb_cursor_open(txn_, table, &cursor_); rc != 0) return rc;
  key_ = to_val(from);
  return mdb_cursor_get(cursor_, &key_, &data_, from.empty() ? MDB_FIRST : MDB_SET_RANGE);
}

int ReadTxn::seek_before(MDB_dbi table, BytesView to) {
  const int rc = seek(table, to);
  if (rc == MDB_NOTFOUND) return mdb_cursor_get(cursor_, &key_, &data_, MDB_LAST);
  return rc == 0 ? previous() : rc;
}

MDB_stat ReadTxn::stat(MDB_dbi table) const {
  MDB_stat out{};
  if (rc_ == 0) mdb_stat(txn_, table, &out);
  return out;
}

bool lists_all_entries(BytesView leaf_page) {
  const auto head = stored_at<LmdbPageHead>(leaf_page.data());
  if (head.free_begin > head.free_end || head.free_end > leaf_page.size()) return false;
  size_t end = head.free_end;
  for (size_t at = sizeof head; at + sizeof(uint16_t) <= head.free_begin; at += sizeof(uint16_t)) {
    const size_t entry = stored_at<uint16_t>(&leaf_page[at]), key = entry + kLmdbEntryHeadBytes;
    if (entry < head.free_end || key > leaf_page.size()) return false;
    // An entry begins with the size of its data, and is padded to an even size.
    const size_t bytes = kLmdbEntryHeadBytes + stored_at<uint32_t>(&leaf_page[entry]) +
                         stored_at<uint16_t>(&leaf_page[key - sizeof(uint16_t)]);
    end += bytes + bytes % 2;
  }
  return end == leaf_page.size();
}

uint64_t map_bytes_of(MDB_env* env) {
  MDB_envinfo info;
  mdb_env_info(env, &info);
  return info.me_mapsize;
}

uint64_t file_bytes(MDB_env* env) {
  MDB_envinfo info;
  MDB_stat stat;
  mdb_env_info(env, &info);
  mdb_env_stat(env, &stat);
  return uint64_t{info.me_last_pgno + 1} * stat.ms_psize;
}

uint64_t free_page_bytes(MDB_env* env, const LmdbTables& tables) {
  const ReadTxn txn(env);
  if (!txn.has_begun()) return 0;
  uint64_t pages = kHeaderPages;
  std::vector<MDB_dbi> counted = tables.all();
  for (const MDB_dbi table : {kFreePages, kTableOfTables}) counted.push_back(table);
  for (const MDB_dbi table : counted) {
    const MDB_stat stat = txn.stat(table);
    pages += stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages;
  }
  const uint64_t all = file_bytes(env);
  return all - std::min(all, pages * txn.stat(kTableOfTables).ms_psize);
}

uint64_t ReclaimableSpace::estimate(MDB_env* env, const LmdbTables& tables) {
  ReadTxn txn(env);
  const MDB_stat rows = txn.stat(tables.rows());
  const bool has_changed = differs_much(rows.ms_entries, sampled_.ms_entries) ||
                           differs_much(rows.ms_leaf_pages, sampled_.ms_leaf_pages);
  if (has_changed && rows.ms_leaf_pages >= size_t{kSampledPages}) {
    unused_share_ = sample_unused_share(env, txn, tables.rows());
    sampled_ = rows;
  }
  const auto tree_bytes = static_cast<double>((rows.ms_leaf_pages + rows.ms_branch_pages) * rows.ms_psize);
  return free_page_bytes(env, tables) + static_cast<uint64_t>(tree_bytes * unused_share_);
}

}  // namespace atolldb::storage
