#include "storage/tables/lmdb_sides.h"

#include <algorithm>

#include "crdt/base/big_endian.h"
#include "storage/tables/fetch_threads.h"
#include "storage/tables/lmdb_side_sums.h"

namespace atolldb::storage {
namespace {

// A page holds too few larger rows for the sweep to change several of them at once.
constexpr size_t kSideRowBytesMax = 400;
// The sweep's first round lasts for up to three times as many generations as the side trees hold.
constexpr size_t kKeptGenerationsMax = kSideTreesMax / 3;
constexpr size_t kDistanceSamples = 32, kRowsOfSample = 16;
constexpr size_t kFilterPieceBytes = 1984;
constexpr BytesView kSweepKey = "sweep";

bool fits_side_tree(const Memtable::Entry& row) {
  return !row.erased && row.key.size() + row.value.size() <= kSideRowBytesMax;
}

Bytes filter_key(size_t side, size_t piece = 0) {
  Bytes key(1, static_cast<char>(side));
  append_big_endian(key, piece, 4);
  return key;
}

// The last piece is shorter than the others, and may be empty.
void write_filter(const HeadFilter& filter, size_t side, Memtable& changes) {
  for (size_t at = 0; at <= filter.bytes().size(); at += kFilterPieceBytes)
    changes.change(filter_key(side, at / kFilterPieceBytes),
                   Bytes(filter.bytes().substr(at, kFilterPieceBytes)));
}

// A damaged filter passes every head, which only costs time.
HeadFilter read_filter(ReadTxn& txn, MDB_dbi table, size_t side) {
  Bytes stored;
  while (const auto piece = read_intact(txn, table, filter_key(side, stored.size() / kFilterPieceBytes))) {
    stored += *piece;
    if (piece->size() < kFilterPieceBytes) return HeadFilter(stored);
  }
  return HeadFilter(BytesView());
}

bool has_entries_between(ReadTxn& txn, MDB_dbi table, BytesView from, BytesView to, size_t count) {
  for (int rc = txn.seek(table, from); count > 0 && rc == 0 && txn.key() < to; rc = txn.next()) --count;
  return count == 0;
}

bool has_large_value(ReadTxn& txn, MDB_dbi table, BytesView key) {
  const StoredKey stored(key);
  return txn.seek(table, stored.view()) == 0 && txn.key() == stored.view() &&
         txn.data().size() > kSideRowBytesMax;
}

}  // namespace

SideSet SideFilters::candidates(BytesView head) const {
  if (head.empty()) return used;
  const HeadFilter::Probe probe(head);
  SideSet found = 0;
  for (SideSet left = used; left != 0;) {  // No branch depends on a filter, so the cache misses overlap.
    const size_t side = take_side(left);
    found |= static_cast<SideSet>(of[side].may_have(probe)) << side;
  }
  return found;
}

struct LmdbSides::Reading {
  explicit Reading(const LmdbSides& sides)
      : txn(sides.env_), reader{.txn = txn.get()}, cursor(reader, sides.tables_) {
    reader.set_page_bytes(txn.stat(sides.tables_.rows()).ms_psize);
  }
  int result() const { return reader.is_disordered ? MDB_CORRUPTED : 0; }

  ReadTxn txn;
  LmdbReader reader;
  SideCursor cursor;
};

bool LmdbSides::is_unused(ReadTxn& txn, size_t side) const {
  return txn.seek(tables_.sides[side], {}) == MDB_NOTFOUND && stored_side_sum(txn, tables_, side) == 0;
}

// Verifies one side tree, and the others in later calls.
int LmdbSides::verify_next() {
  if (is_empty()) return 0;
  unverified_ &= filters_.used;
  if (unverified_ == 0) unverified_ = filters_.used;
  const size_t side = take_side(unverified_);
  ReadTxn txn(env_);
  return verify_side_tree(txn, tables_, side, filters_.of[side]);
}

// After a reboot, the side trees are cold, so they are verified side by side.
int LmdbSides::load() {
  ReadTxn txn(env_);
  std::vector<size_t> used;
  for (size_t side = 0; side < kSideTreesMax; ++side) {
    if (is_unused(txn, side)) continue;
    filters_.of[side] = read_filter(txn, tables_.filters, side);
    filters_.used |= only_side(side);
    used.push_back(side);
  }
  std::vector<int> results(used.size());
  read_in_parallel(used.size(), [&](size_t i) {
    ReadTxn own(env_);
    results[i] = verify_side_tree(own, tables_, used[i], filters_.of[used[i]]);
  });
  for (const int rc : results)
    if (rc != 0) return rc;
  sweep_position_ = read_intact(txn, tables_.filters, kSweepKey).value_or(BytesView());
  return 0;
}

std::shared_ptr<const SideFilters> LmdbSides::filters() const {
  return is_empty() ? nullptr : std::make_shared<const SideFilters>(filters_);
}

size_t LmdbSides::filter_bytes() const {
  size_t bytes = 0;
  for (SideSet left = filters_.used; left != 0;) bytes += filters_.of[take_side(left)].bytes().size();
  return bytes;
}

// The rows of a queue, or of a partition that is being fetched, are adjacent and need no side tree.
bool LmdbSides::is_scattered(const Memtable& generation) const {
  ReadTxn txn(env_);
  if (txn.stat(tables_.rows()).ms_entries < policy_.distance_min * generation.size()) return false;
  const size_t stride = generation.size() / kDistanceSamples + kRowsOfSample + 1;
  size_t index = 0, samples = 0, scattered = 0;
  Memtable::Entry first;
  for (auto at = generation.begin(); at != generation.end(); ++at, ++index) {
    if (index % stride == 0) first = *at;
    if (index % stride != kRowsOfSample) continue;
    ++samples;
    if (fits_side_tree(first) &&
        has_entries_between(txn, tables_.rows(), first.key, at.key(), kRowsOfSample * policy_.distance_min))
      ++scattered;
  }
  return 3 * scattered > samples;
}

// Returns the closed side tree that has rows with this head, or else the tree of rows.
MDB_dbi LmdbSides::holder_of(BytesView head, Reading& reading) const {
  const SideSet sides = filters_.candidates(head) & closed();
  if (sides == 0) return tables_.rows();
  SideCursor& cursor = reading.cursor;
  cursor.open(sides, head);
  cursor.seek(head);
  return cursor.valid() && head_of_row(cursor.key()) == head ? cursor.table() : tables_.rows();
}

// The filter omits the heads that other side trees hold, or a frequently written key would pass all filters.
HeadFilter LmdbSides::filter_of(const Memtable& generation) const {
  Reading reading(*this);
  HeadFilter filter(generation.size());
  for (auto at = generation.begin(); at != generation.end(); ++at) {
    at.prefetch();
    const BytesView head = head_of_row(at.key());
    if (fits_side_tree(*at) && holder_of(head, reading) == tables_.rows())
      filter.add(HeadFilter::Probe(head));
  }
  return filter;
}

LmdbSides::Plan LmdbSides::plan_filter_erasure() const {
  Plan plan;
  ReadTxn txn(env_);
  for (size_t side = 0; side < kSideTreesMax; ++side)
    if ((filters_.used & only_side(side)) == 0 &&
        has_entries_between(txn, tables_.filters, filter_key(side), filter_key(side + 1), 1))
      plan[tables_.filters].erase_range(filter_key(side), filter_key(side + 1));
  return plan;
}

int LmdbSides::begin_generation(const Memtable& generation, bool is_large) {
  if (const int rc = verify_next(); rc != 0) return rc;
  Plan plan = plan_filter_erasure();
  const auto side = static_cast<size_t>(std::countr_one(filters_.used));
  if (!is_large || side == kSideTreesMax || !is_scattered(generation) || !policy_.is_allowed())
    return commit_(plan);
  HeadFilter filter = filter_of(generation);
  write_filter(filter, side, plan[tables_.filters]);
  if (const int rc = commit_(plan); rc != 0) return rc;
  filters_.of[side] = std::move(filter);
  filters_.used |= only_side(side);
  open_ = side;
  kept_rows_max_ = std::min(ReadTxn(env_).stat(tables_.rows()).ms_entries / policy_.rows_per_side_row,
                            kKeptGenerationsMax * generation.size());
  return 0;
}

void LmdbSides::end_generation() {
  open_.reset();
  kept_rows_max_ = 0;
  ReadTxn txn(env_);
  for (SideSet left = filters_.used; left != 0;) {
    const size_t side = take_side(left);
    if (!is_unused(txn, side)) continue;
    filters_.of[side] = {};
    filters_.used &= ~only_side(side);
  }
}

std::map<MDB_dbi, Memtable::Ranges> LmdbSides::overlaps(const Memtable::Ranges& ranges,
                                                        BytesView from) const {
  std::map<MDB_dbi, Memtable::Ranges> out;
  if (closed() == 0) return out;
  for (const auto& [first, end] : ranges) {
    if (end <= from) continue;
    for (SideSet left = filters_.candidates(common_key_head(first, end)) & closed(); left != 0;)
      out[tables_.sides[take_side(left)]].emplace(first, end);
  }
  return out;
}

int LmdbSides::route(Memtable::Iterator at, const Memtable::Iterator& end, Plan& plan) const {
  if (is_empty()) return 0;
  Reading reading(*this);
  const MDB_dbi tree = tables_.rows();
  // If large values are rare, their space may wait for the sweep.
  const bool frees_large_values = are_large_values_many(reading.txn.stat(tree));
  for (; at != end; ++at) {
    at.prefetch();
    const Memtable::Entry row = *at;
    const BytesView head = head_of_row(row.key);
    const MDB_dbi holder = holder_of(head, reading);
    MDB_dbi target = tree;
    if (open_ && fits_side_tree(row) &&
        !(frees_large_values && has_large_value(reading.txn, tree, row.key))) {
      const bool is_new = holder == tree && filters_.of[*open_].may_have(HeadFilter::Probe(head));
      target = is_new ? tables_.sides[*open_] : holder;
    }
    if (target == tree && holder != tree) plan[holder].change(row.key, std::nullopt);
    if (open_) plan[target].change(row.key, row.erased ? std::nullopt : std::optional<Bytes>(row.value));
  }
  return reading.result();
}

std::vector<TreeSearch> LmdbSides::searches_of_route(Memtable::Iterator at,
                                                     const Memtable::Iterator& end) const {
  std::vector<TreeSearch> searches;
  const bool searches_tree = open_ && are_large_values_many(ReadTxn(env_).stat(tables_.rows()));
  for (; !is_empty() && at != end; ++at) {
    if (searches_tree && fits_side_tree(*at)) searches.push_back({tables_.rows(), at.key()});
    for (SideSet left = filters_.candidates(head_of_row(at.key())) & closed(); left != 0;)
      searches.push_back({tables_.sides[take_side(left)], at.key()});
  }
  return searches;
}

// A step that meets damage moves nothing. The damaged row stays between its neighbours, where reads notice it
// until the repair. Without that row, they would return an older version from the tree of rows.
int LmdbSides::plan_sweep(size_t& rows_left, Plan& plan, Bytes& position) const {
  Reading reading(*this);
  size_t rows = 0;
  for (SideSet left = filters_.used; left != 0;)
    rows += reading.txn.stat(tables_.sides[take_side(left)]).ms_entries;
  if (rows <= kept_rows_max_) return 0;
  SideCursor& cursor = reading.cursor;
  cursor.open(filters_.used, {});
  bool is_intact = true;
  Memtable moved;
  BytesView last;
  cursor.seek(position);
  for (; rows_left > 0 && cursor.valid(); --rows_left, cursor.next()) {
    BytesView value;
    is_intact = is_intact && cursor.read(value) == Found::yes;
    if (!is_intact) continue;
    last = cursor.key();
    moved.change(last, Bytes(value));
  }
  if (is_intact && cursor.sound() && moved.size() > 0) {
    plan[tables_.rows()] = std::move(moved);
    for (SideSet left = filters_.used; left != 0;)
      plan[tables_.sides[take_side(left)]].erase_range(position, Bytes(last) + '\0');
  }
  position = cursor.valid() ? cursor.key().substr(0, kRowKeyBytesMax) : BytesView();
  plan[tables_.filters].change(kSweepKey, Bytes(position));
  return reading.result();
}

// After the last key, a second transaction continues at the first key.
int LmdbSides::sweep(size_t rows_max) {
  for (int pass = 0; pass < 2 && rows_max > 0 && !is_empty(); ++pass) {
    Plan plan;
    Bytes position = sweep_position_;
    if (const int rc = plan_sweep(rows_max, plan, position); rc != 0 || plan.empty()) return rc;
    if (const int rc = commit_(plan); rc != 0) return rc;
    sweep_position_ = std::move(position);
  }
  return 0;
}

}  // namespace atolldb::storage
