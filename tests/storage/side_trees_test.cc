// Side trees hold small rows on disk, above the tree of rows (storage/tables/lmdb_sides.h).

#include <unistd.h>

#include <algorithm>
#include <catch2/catch.hpp>
#include <fstream>
#include <map>

#include "crdt/base/prng.h"
#include "storage/tables/backward_walk.h"
#include "storage/tables/head_filter.h"
#include "storage/tables/lmdb_compactor.h"
#include "storage/tables/lmdb_table.h"
#include "storage/tables/row_format.h"
#include "tests/storage/disk_fixture.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

namespace {

// A table in which every checkpoint is a generation, with a model of its rows.
class SidedTable {
 public:
  using Rows = std::vector<std::pair<Bytes, Bytes>>;
  static Bytes head(uint64_t n) { return number_key(n) + "hd"; }

  // Half of the large rows have a summary.
  static Bytes summary_of(BytesView, BytesView row) { return Bytes(row.substr(0, row.size() % 2 * 8)); }

  SidedTable(uint64_t heads, size_t rows_per_side_row) {
    options_.sides = {[this] { return is_filled_; }, 0, rows_per_side_row};
    options_.summarize = summary_of;
    reopen();
    for (uint64_t n = 0; n < heads; ++n) change(head(n) + 'a', "the first version");
    write_and_merge();
    is_filled_ = true;
  }
  LmdbTable* operator->() { return table_.get(); }
  void reopen() {
    table_.reset();
    auto opened = LmdbTable::open(directory_.path(), options_);
    REQUIRE(opened);
    table_ = std::move(*opened);
  }
  // Flips a bit at a distance from each occurrence of the marker in the data file.
  void damage(const Bytes& marker, ptrdiff_t distance) {
    table_.reset();
    std::string bytes = read_whole(directory_.path() + "/data.mdb");
    REQUIRE(bytes.find(marker) != std::string::npos);
    for (size_t at = bytes.find(marker); at != std::string::npos; at = bytes.find(marker, at + 1))
      bytes[at + static_cast<size_t>(distance)] ^= 2;
    write_whole(directory_.path() + "/data.mdb", bytes);
  }
  // Lowers the number of entries of each page that has the marker, while the table stays open.
  void shorten_pages(const Bytes& marker) {
    constexpr size_t kEndOfOffsetsAt = 12;
    const auto page_bytes = static_cast<size_t>(::getpagesize());
    const std::string bytes = read_whole(directory_.path() + "/data.mdb");
    std::fstream file(directory_.path() + "/data.mdb");
    for (size_t at = bytes.find(marker); at != std::string::npos; at = bytes.find(marker, at + 1)) {
      const size_t field = at - at % page_bytes + kEndOfOffsetsAt;
      file.seekp(static_cast<std::streamoff>(field)).put(static_cast<char>(bytes[field] - 2));
    }
  }
  void close() { table_.reset(); }
  bool opens() const { return static_cast<bool>(LmdbTable::open(directory_.path(), options_)); }

  void change(const Bytes& key, std::optional<Bytes> value) {
    model_.erase(key);
    if (value) model_[key] = *value;
    changes_.rows.change(key, std::move(value));
  }
  void erase_range(const Bytes& from, const Bytes& to) {
    model_.erase(model_.lower_bound(from), model_.lower_bound(to));
    changes_.rows.erase_range(from, to);
  }
  void write() {
    table_->end_read();
    std::optional<Error> error;
    REQUIRE(table_->write(std::exchange(changes_, {}), {}, error) == Table::Written::done);
  }
  void step() {
    table_->end_read();
    std::optional<Error> error;
    const Table::Written written = table_->merge(error);
    REQUIRE((written == Table::Written::done || (written == Table::Written::needs_remap && table_->remap())));
  }
  void write_and_merge() {
    write();
    while (table_->wants_merge()) step();
  }
  void write_heads(uint64_t first, uint64_t count, const Bytes& value) {
    for (uint64_t n = first; n < first + count; ++n) change(head(n) + 'a', value);
    write_and_merge();
  }

  Found get(const Bytes& key) {
    Bytes value;
    const Found found = get_row(*table_, key, value);
    if (found != Found::damaged)
      REQUIRE((found == Found::yes ? model_.at(key) == value : !model_.contains(key)));
    return found;
  }
  // Compares walks in both directions with the model. Returns false if they report damage.
  bool walks(const Bytes& from, const Bytes& to) {
    Rows found;
    const Store::RowVisitor visit = [&](BytesView key, BytesView value) {
      found.emplace_back(key, value);
      return true;
    };
    Steps all{SIZE_MAX, {}};
    WalkFindings findings;
    auto cursor = table_->cursor(Table::Part::rows, common_key_head(from, to));
    const bool is_intact = merged_walk(table_->above(), *cursor, from, to, visit, all, findings);
    table_->recycle(Table::Part::rows, std::move(cursor));
    const Rows forward = std::exchange(found, {});
    cursor = table_->cursor(Table::Part::rows, common_key_head(from, to));
    REQUIRE(BackwardWalk(table_->above(), *cursor, from, to).run(visit) == is_intact);
    std::reverse(found.begin(), found.end());
    if (is_intact)
      REQUIRE((forward == found && found == Rows(model_.lower_bound(from), model_.lower_bound(to))));
    if (is_intact) check_summaries(from, to);
    return is_intact;
  }
  void check_summaries(const Bytes& from, const Bytes& to) {
    const auto cursor = table_->cursor(Table::Part::rows, {});
    for (cursor->seek(from); cursor->valid() && cursor->key() < to; cursor->next()) {
      BytesView row, summary;
      if (cursor->read(row) != Found::yes || stored_size(RowKind::whole, row.size()) <= kInPageBytesMax)
        continue;
      cursor->read_summary(summary);
      REQUIRE(summary == summary_of({}, row));
    }
  }

  DiskFaults faults;

 private:
  TemporaryDirectory directory_;
  LmdbTable::Options options_{.runs_bytes = 2048, .faults = &faults};
  std::unique_ptr<LmdbTable> table_;
  std::map<Bytes, Bytes> model_;
  MemtablePair changes_;
  bool is_filled_ = false;
};

void write_sided_changes(SidedTable& table, Prng& prng, uint64_t heads, uint64_t rows_max) {
  const uint64_t first = prng.below(heads);
  const Bytes from = SidedTable::head(first);
  if (prng.chance(1, 8)) table.erase_range(from, SidedTable::head(first + 1 + prng.below(heads / 8)));
  if (prng.chance(1, 2)) table.erase_range(from, from + 'c');
  const bool is_large = prng.chance(1, 10);  // Large rows may bypass the runs.
  for (uint64_t left = 1 + prng.below(is_large ? 8 : rows_max); left > 0; --left) {
    std::optional<Bytes> value = number_key(prng.next());
    value->resize(prng.below(is_large ? 80'000 : prng.chance(1, 20) ? 900 : 40));
    if (prng.chance(1, 6)) value.reset();
    const Bytes head = SidedTable::head(prng.below(heads));
    table.change(head + "abc"[prng.below(3)], std::move(value));
  }
  table.write();
}

// The table is opened again between any two steps, as after a crash.
void check_sided_life(uint64_t seed, uint64_t heads, uint64_t rows_max, int rounds) {
  CAPTURE(seed, heads);
  Prng prng(seed);
  SidedTable table(heads, 1 + prng.below(4));
  size_t most = 0;
  for (int round = 0; round < rounds; ++round) {
    if (!table->is_full() && prng.chance(2, 3)) write_sided_changes(table, prng, heads, rows_max);
    table.faults.full = prng.chance(1, 10);
    table->reserve(table.faults.full ? 1U << 30 : 1);
    if (table->wants_merge() && prng.chance(3, 4)) table.step();
    if (prng.chance(1, 8)) table.reopen();
    most = std::max(most, table->side_trees());
    for (int i = 0; i < 30; ++i) {
      const Bytes head = SidedTable::head(prng.below(heads));
      REQUIRE((table.get(head + 'b') != Found::damaged && table.walks(head, head + 'z')));
    }
    if (round % 4 == 0) REQUIRE(table.walks({}, SidedTable::head(heads)));
  }
  CHECK(most > 1);
}

}  // namespace

TEST_CASE("side trees: random changes, full disks and restarts, all reads follow the model",
          "[storage][sides]") {
  for (uint64_t seed = 1; seed <= 3; ++seed) check_sided_life(seed, 600, 120, 120);
  check_sided_life(4, 20'000, 20'000, 20);
}

TEST_CASE("side trees: many random lives, all reads follow the model", "[.large][sides]") {
  for (uint64_t seed = 10; seed < 50; ++seed) check_sided_life(seed, 50 * seed, 150, 200);
  for (uint64_t seed = 50; seed < 54; ++seed) check_sided_life(seed, 50'000, 25'000, 60);
}

TEST_CASE("side trees: rows change during a compaction, the new file has them all", "[storage][sides]") {
  Prng prng(5);
  SidedTable table(1000, 2);
  for (uint64_t n = 0; n < 5; ++n) table.write_heads(100 * n, 50, "newer");
  table->compactor().begin();
  for (; table->compactor().progress().state == Compaction::State::running; table.step())
    if (!table->is_full() && prng.chance(1, 2)) write_sided_changes(table, prng, 1000, 60);
  CHECK(table->compactor().progress().state == Compaction::State::done);
  CHECK(table.walks({}, SidedTable::head(1000)));
  table.reopen();
  CHECK(table->side_trees() > 1);
  for (uint64_t n = 0; n < 1000; ++n) REQUIRE(table.get(SidedTable::head(n) + 'a') != Found::damaged);
}

TEST_CASE("side trees: the same keys are written often, they stay in one side tree", "[storage][sides]") {
  SidedTable table(1000, 1);
  for (uint64_t round = 0; round < 5; ++round) table.write_heads(0, 50, number_key(round));
  CHECK(table->side_trees() == 1);
}

TEST_CASE("side trees: all are in use, the sweep frees some", "[storage][sides]") {
  SidedTable table(1000, 1);
  for (uint64_t n = 0; n < kSideTreesMax; ++n) table.write_heads(0, 50 + n, number_key(n));
  CHECK(table->side_trees() == kSideTreesMax);
  table.write_heads(20, 100, "last");
  CHECK(table->side_trees() < kSideTreesMax);
  CHECK(table.walks({}, SidedTable::head(1000)));
}

TEST_CASE("side trees: an erased range takes several steps, no row comes back", "[storage][sides]") {
  SidedTable table(100, 1);
  for (uint64_t n = 0; n < 70'000; ++n) table.change(SidedTable::head(n) + 'b', "");
  table.write_and_merge();
  REQUIRE(table->side_trees() == 1);
  table.erase_range({}, SidedTable::head(69'990));
  table.write_heads(0, 50, "newer");
  CHECK(table.walks({}, SidedTable::head(70'000)));
}

TEST_CASE("side trees: a row is damaged, its older version is never returned", "[storage][sides]") {
  // The bit lies in the value, in the chunk number, or in the key's last byte.
  const ptrdiff_t distance = GENERATE(0, -11, -13);
  SidedTable table(1000, 10);
  const Bytes head = SidedTable::head(500);
  table.change(head + 'a', "the damaged version");
  table.write_heads(501, 50, "newer");
  table.damage("the damaged version", distance);
  table.reopen();
  for (uint64_t round = 0; round < 20; ++round) {  // The sweep passes the row several times.
    REQUIRE(table.get(head + 'a') == Found::damaged);
    REQUIRE_FALSE(table.walks(head, head + 'z'));
    table.write_heads(600 + round % 4 * 100, 100, number_key(round));
  }
  table.erase_range(SidedTable::head(400), SidedTable::head(600));
  table.write_heads(0, 50, "newer");
  CHECK(table.walks({}, SidedTable::head(1000)));
}

TEST_CASE("side trees: a page hides its last row, reads, merges and starts notice", "[storage][sides]") {
  SidedTable table(1000, 1);
  table.write_heads(0, 300, "newer");
  table.shorten_pages("newer");
  for (uint64_t n = 0; n < 300; ++n) table.get(SidedTable::head(n) + 'a');
  CHECK(table->failed());
  CHECK_FALSE(table.walks({}, SidedTable::head(1000)));
  table.change(SidedTable::head(0) + 'a', "newest");
  table.write();
  std::optional<Error> error;
  CHECK(table->merge(error) == Table::Written::failed);
  table.close();
  CHECK_FALSE(table.opens());
}

TEST_CASE("side trees: a filter or a table's name is damaged, no row is overlooked", "[storage][sides]") {
  SidedTable table(1000, 1);
  table.write_heads(0, 50, "newer");
  HeadFilter filter(50);
  for (uint64_t n = 0; n < 50; ++n) filter.add(HeadFilter::Probe(SidedTable::head(n)));
  table.damage(Bytes(filter.bytes()), 0);
  table.reopen();
  for (uint64_t n = 0; n < 100; ++n) REQUIRE(table.get(SidedTable::head(n) + 'a') == Found::yes);
  table.damage("side0", 3);
  CHECK_FALSE(table.opens());
}

TEST_CASE("side trees: an older version can open the directory, none is used", "[storage][sides]") {
  const unsigned format = GENERATE(14U, 15U);
  const TemporaryDirectory directory;
  DiskStoreOptions options = small_options(directory.path());
  options.memtable_bytes = 32U << 10;
  options.sides.distance_min = 0;
  auto store = must_recover(options);
  REQUIRE(raise_directory_format(directory.path(), format));
  Batch batch;
  for (uint64_t n = 0; n < 1000; ++n) batch.rows.push_back(put(number_key(n), Bytes(20, 'v')));
  REQUIRE(store->commit(Batch(batch)));
  REQUIRE(store->begin_checkpoint({}));
  while (store->usage().memtable_bytes > 0) wait_events(*store);
  store.reset();
  CHECK((*LmdbTable::open(directory.path() + "/rows", {}))->side_trees() == (format == 15 ? 1U : 0U));
}
