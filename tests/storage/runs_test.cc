// Runs: rows between a checkpoint and the tree of rows in LMDB.

#include <algorithm>
#include <catch2/catch.hpp>
#include <map>

#include "crdt/base/prng.h"
#include "storage/tables/lmdb_table.h"
#include "storage/tables/merged_walk.h"
#include "storage/tables/run_format.h"
#include "tests/storage/store_harness.h"
#include "tests/storage/virtual_store.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

namespace {

using Model = std::map<Bytes, std::optional<Bytes>>;

Bytes small_or_large_value(Prng& prng) {
  const size_t size = prng.chance(1, 50) ? prng.below(20'000) : prng.below(150);
  return Bytes(size, static_cast<char>(prng.next()));
}

// Changes of random keys, sometimes of a whole range; the model follows.
Memtable random_changes(Prng& prng, size_t count, uint64_t keys, Model& model) {
  Memtable changes;
  if (prng.chance(1, 4)) {
    const uint64_t from = prng.below(keys), to = from + prng.below(keys / 4);
    changes.erase_range(number_key(from), number_key(to));
    for (auto at = model.lower_bound(number_key(from)); at != model.end() && at->first < number_key(to); ++at)
      at->second.reset();
  }
  for (size_t i = 0; i < count; ++i) {
    const Bytes key = number_key(prng.below(keys));
    std::optional<Bytes> value;
    if (!prng.chance(1, 5)) value = small_or_large_value(prng);
    model[key] = value;
    changes.change(key, std::move(value));
  }
  return changes;
}

std::vector<Bytes> parts_of(const Memtable& rows) {
  std::vector<Bytes> parts;
  CHECK(write_run(rows, [&](BytesView part) {
          parts.emplace_back(part);
          return 0;
        }) == 0);
  return parts;
}

bool same(const Memtable::Entry& a, const Memtable::Entry& b) {
  return a.key == b.key && a.erased == b.erased && a.value == b.value;
}

bool covered(const std::vector<Batch::Range>& ranges, BytesView key) {
  return std::any_of(ranges.begin(), ranges.end(),
                     [&](const Batch::Range& range) { return range.from <= key && key < range.to; });
}

}  // namespace

TEST_CASE("memtable: merged with a newer one, it says what both did one after the other", "[storage]") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Prng prng(seed);
    Model model;
    std::optional<Memtable> all;
    Memtable expected;
    for (int round = 0; round < 6; ++round) {
      const Memtable newer = random_changes(prng, prng.below(400), 500, model);
      for (const auto& [from, to] : newer.ranges()) expected.erase_range(from, to);
      for (const auto& [key, erased, value] : newer)
        expected.change(key, erased ? std::nullopt : std::optional<Bytes>(value));
      all = all ? Memtable::merged(*all, newer) : Memtable::merged({}, newer);
      // The older ones are gone: what they held has to live on.
      REQUIRE(all->size() == expected.size());
      REQUIRE(all->ranges() == expected.ranges());
      REQUIRE(std::equal(all->begin(), all->end(), expected.begin(), same));
      for (uint64_t n = 0; n < 500; ++n) {
        const auto found = all->find(number_key(n)), wanted = expected.find(number_key(n));
        REQUIRE(found.has_value() == wanted.has_value());
        if (found) REQUIRE(same(*found, *wanted));
      }
    }
  }
}

TEST_CASE("runs: read back, each says what it was given", "[storage]") {
  for (uint64_t seed = 1; seed <= 30; ++seed) {
    Prng prng(seed);
    Model model;
    const Memtable rows = random_changes(prng, prng.below(1000), 5000, model);
    RunReader reader;
    for (const Bytes& part : parts_of(rows)) {
      REQUIRE(part.size() <= kRunPartBytes);
      reader.read(part);
    }
    std::vector<Batch::Range> damaged;
    const Memtable back = reader.finish(damaged);
    CHECK(damaged.empty());
    CHECK(back.ranges() == rows.ranges());
    REQUIRE(back.size() == rows.size());
    CHECK(std::equal(back.begin(), back.end(), rows.begin(), same));
  }
}

TEST_CASE("runs: parts are damaged, what is gone lies in the ranges that are said to be", "[storage]") {
  size_t lost = 0, kept = 0;
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    Prng prng(seed);
    Model model;
    const Memtable rows = random_changes(prng, 1 + prng.below(1000), 5000, model);
    const std::vector<Bytes> parts = parts_of(rows);
    RunReader reader;
    const size_t first = prng.below(parts.size()), count = 1 + prng.below(3);
    const bool ends = prng.chance(1, 10);  // and nothing comes behind it
    for (size_t i = 0; i < parts.size() && !(ends && i >= first); ++i)
      reader.read(i >= first && i < first + count ? std::nullopt : std::optional<BytesView>(parts[i]));
    std::vector<Batch::Range> damaged;
    const Memtable back = reader.finish(damaged);
    REQUIRE_FALSE(damaged.empty());
    for (const Memtable::Entry entry : rows) {
      const auto found = back.find(entry.key);
      const bool intact = found && same(*found, entry);
      if (!intact) REQUIRE(covered(damaged, entry.key));
      ++(covered(damaged, entry.key) ? lost : kept);
    }
  }
  CHECK(kept > 5 * lost);
}

TEST_CASE("subtract: what is left of ranges", "[storage]") {
  std::vector<Batch::Range> ranges{{"b", "f"}, {"h", "k"}};
  subtract(ranges, "a", "b");
  CHECK(ranges.size() == 2);
  subtract(ranges, "c", "d");
  REQUIRE(ranges.size() == 3);
  CHECK((ranges[0].from == "b" && ranges[0].to == "c" && ranges[1].from == "d" && ranges[1].to == "f"));
  subtract(ranges, "e", "i");
  REQUIRE(ranges.size() == 3);
  CHECK((ranges[1].to == "e" && ranges[2].from == "i"));
  subtract(ranges, "", "z");
  CHECK(ranges.empty());
}

// The table is opened again anywhere between its transactions, as after a crash.
TEST_CASE("lmdb table: runs are merged step by step, every row is there throughout", "[storage][crash]") {
  constexpr uint64_t kKeys = 30'000;
  for (uint64_t seed = 1; seed <= 6; ++seed) {
    Prng prng(seed);
    const TemporaryDirectory directory;
    LmdbTable::Options options;
    options.runs_bytes = 200'000u << prng.below(5);
    Model model;
    uint64_t position = 0, merges = 0, reopened = 0;
    auto table = LmdbTable::open(directory.path(), options);
    REQUIRE(table);
    const auto check = [&] {
      (*table)->end_read();
      for (int i = 0; i < 200; ++i) {
        const Bytes key = number_key(prng.below(kKeys));
        const auto expected = model.find(key);
        const bool there = expected != model.end() && expected->second;
        Bytes value;
        REQUIRE(get_row(**table, key, value) == (there ? Found::yes : Found::no));
        if (there) REQUIRE(value == *expected->second);
      }
    };
    for (int round = 0; round < 60; ++round) {
      std::optional<Error> error;
      if (!(*table)->is_full()) {
        MemtablePair changes;
        changes.rows = random_changes(prng, prng.below(6000), kKeys, model);
        changes.meta.change("position", std::to_string(++position));
        REQUIRE((*table)->write(changes, {position}, error) == Table::Written::done);
      }
      check();
      for (uint64_t steps = prng.below(4); steps > 0 && (*table)->wants_merge(); --steps, ++merges) {
        REQUIRE((*table)->merge(error) == Table::Written::done);
        check();
      }
      if (!prng.chance(1, 4)) continue;
      table->reset();
      table = LmdbTable::open(directory.path(), options);
      REQUIRE(table);
      ++reopened;
      REQUIRE((*table)->checkpoint().value == position);
      REQUIRE((*table)->rows_damaged().empty());
      check();
    }
    CHECK(merges > 5);
    CHECK(reopened > 3);
    auto expected = model.begin();
    const auto skip_erased = [&] {
      while (expected != model.end() && !expected->second) ++expected;
    };
    const auto cursor = (*table)->cursor(Table::Part::rows, {});
    const auto visit = [&](BytesView key, BytesView value) {
      skip_erased();
      REQUIRE(expected != model.end());
      REQUIRE(key == expected->first);
      REQUIRE(value == *expected->second);
      ++expected;
      return true;
    };
    Steps all{SIZE_MAX, {}};
    WalkFindings findings;
    CHECK(merged_walk((*table)->above(), *cursor, Bytes(), number_key(kKeys), visit, all, findings));
    skip_erased();
    CHECK(expected == model.end());
  }
}

TEST_CASE("lmdb table: a merge begins again after a restart, it rewrites no row that it has stored",
          "[storage]") {
  const TemporaryDirectory directory;
  LmdbTable::Options options;
  options.runs_bytes = 1;
  auto table = LmdbTable::open(directory.path(), options);
  REQUIRE(table);
  MemtablePair changes;
  for (uint64_t n = 0; n < 10'000; ++n) changes.rows.change(number_key(n), Bytes(100, 'v'));
  std::optional<Error> error;
  REQUIRE((*table)->write(changes, {1}, error) == Table::Written::done);
  const auto growth_by_step = [&] {
    const uint64_t before = (*table)->used_bytes();
    REQUIRE((*table)->merge(error) == Table::Written::done);
    return (*table)->used_bytes() - before;
  };
  const uint64_t first = growth_by_step();
  table->reset();
  table = LmdbTable::open(directory.path(), options);
  REQUIRE(table);
  CHECK(growth_by_step() < first / 10);
  CHECK((*table)->wants_merge());
}

TEST_CASE("lmdb table: writes outpace a merge, it is behind before the table is full, and catches up",
          "[storage]") {
  MemtablePair first, second;
  for (uint64_t n = 0; n < 40'000; ++n) first.rows.change(number_key(n), Bytes(20, 'a'));
  for (uint64_t n = 0; n < 28'000; ++n) second.rows.change(number_key(n), Bytes(20, 'b'));
  const TemporaryDirectory directory;
  LmdbTable::Options options;
  options.runs_bytes = Memtable::merged({}, first.rows).bytes();
  auto opened = LmdbTable::open(directory.path(), options);
  REQUIRE(opened);
  LmdbTable& table = **opened;
  std::optional<Error> error;
  REQUIRE(table.write(first, {1}, error) == Table::Written::done);
  REQUIRE(table.merge(error) == Table::Written::done);
  CHECK_FALSE(table.is_merge_behind());
  REQUIRE(table.write(second, {2}, error) == Table::Written::done);
  CHECK(table.is_merge_behind());
  CHECK_FALSE(table.is_full());
  for (int step = 0; step < 3; ++step) REQUIRE(table.merge(error) == Table::Written::done);
  CHECK(table.wants_merge());
  CHECK_FALSE(table.is_merge_behind());
}

TEST_CASE("virtual store: a merge is behind, many rows are throttled but a few large ones are not",
          "[storage]") {
  constexpr uint64_t kPortionRows = 1024;  // with memtables of 8 MiB
  VirtualDisk disk;
  VirtualStoreOptions options;
  options.log_segment_bytes = 64U << 10;
  const auto store = std::make_unique<VirtualStore>(disk, options, 1);
  const auto ignore = [](LogPosition, BytesView) { return true; };
  REQUIRE(store->recover(ignore, ignore));
  store->run(Instant{0});
  store->poll();
  disk.merge_steps = 3;
  disk.merge_blocks_checkpoints = false;
  const auto run_task = [&] {
    REQUIRE(store->begin(Job::checkpoint, Instant{0}));
    store->complete(Job::checkpoint, Instant{0});
    return store->poll();
  };
  uint64_t rows = 0;
  const auto write_until = [&](uint64_t rows_max, size_t value_bytes) {
    while (rows < rows_max && !store->throttles())
      REQUIRE(store->commit({{}, {put(number_key(rows++), Bytes(value_bytes, 'v'))}, {}}));
    return rows;
  };
  run_task();
  CHECK(write_until(4, 1U << 20) == 4);
  CHECK(write_until(10'000, 1) == 4 * kPortionRows);
  REQUIRE(store->begin_checkpoint({}));
  REQUIRE(run_task().checkpoint_done);
  CHECK(store->throttles());
  CHECK(run_task().unthrottled);
  CHECK(write_until(10'000, 1) == 5 * kPortionRows);
  CHECK(run_task().unthrottled);
  CHECK(write_until(10'000, 1) == 10'000);
}

TEST_CASE("merged walk: all keys are erased one by one, reading one key passes no other", "[storage]") {
  // This table has one row for each key, and its number is the key's number.
  struct Rows {
    void seek(BytesView from) {
      while (row < from) next();
    }
    void next() { row = number_key(++number); }
    bool valid() const { return number < 100; }
    BytesView key() const { return row; }
    static Found read(BytesView&) { return Found::yes; }
    static bool read_summary(BytesView&) { return false; }
    static bool sound() { return true; }
    uint64_t number = 0;
    Bytes row = number_key(0);
  } rows;
  Memtable erased;
  for (uint64_t n = 0; n < 100; ++n) erased.erase_range(number_key(n), number_key(n) + "z");
  const Memtable* const memtables[] = {&erased};
  const auto stop = [](BytesView, BytesView) { return false; };
  Steps all{SIZE_MAX, {}};
  WalkFindings findings;
  CHECK(merged_walk(memtables, rows, number_key(5), number_key(5) + "z", stop, all, findings));
  CHECK(findings.is_whole);
  CHECK(rows.number == 6);
}

TEST_CASE("merged walk: a row is unneeded, the walk neither reads nor caches it", "[storage]") {
  RowCache::Rows stored, cached;
  stored.begin("a", "c");
  stored.add("a", "1");
  stored.add("b", "2");
  RowCache cache;
  cache.insert(stored, 1);
  RowCache::Cursor rows = cache.find("a", "c", 1).value();
  Bytes seen;
  const auto visit = [&seen](BytesView key, BytesView row) { return !seen.append(key).append(row).empty(); };
  Steps all{SIZE_MAX, {}};
  WalkFindings findings{.checkpointed = &cached, .is_unneeded = [](BytesView key) { return key == "a"; }};
  CHECK(merged_walk({}, rows, "a", "c", visit, all, findings));
  CHECK(seen == "ab2");
  CHECK(findings.checkpointed == nullptr);
}
