#include "storage/tables/scan_prefetcher.h"

#include <fcntl.h>
#include <sys/resource.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <filesystem>
#include <semaphore>

#include "crdt/base/big_endian.h"
#include "crdt/base/prng.h"
#include "storage/tables/lmdb_table.h"
#include "tests/storage/disk_fixture.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

namespace {

thread_local DiskReads pretended_reads;

// A prefetcher whose disk answers when the test allows it.
struct HeldScans {
  using Source = ScanPrefetcher::Source;
  struct Fetch final : StepFetch {
    explicit Fetch(HeldScans& owner) : scans(owner) {}
    size_t parts() const override { return 3; }
    void finish() override {
      scans.answers.acquire();
      if (scans.is_on_disk) ++pretended_reads.faults;
    }
    HeldScans& scans;
  };

  HeldScans() { pretended_reads = {}; }
  bool ask(uint64_t id) {
    return prefetcher.check_cold(Source::table) && prefetcher.fetch(Source::table, id, now, [this] {
      ++fetches;
      return std::make_unique<Fetch>(*this);
    });
  }
  void finish_all() {
    answers.release(fetches - std::exchange(answered, fetches));
    while (!prefetcher.is_idle()) {
      REQUIRE(woken.try_acquire_for(std::chrono::seconds(60)));
      prefetcher.take_finished(now);
    }
  }

  std::counting_semaphore<> answers{0}, woken{0};
  std::atomic<bool> is_on_disk{true};
  int fetches = 0, answered = 0;
  Instant now;
  ScanPrefetcher prefetcher{[this] { woken.release(); }, [] { return pretended_reads; }};
};

void evict_files(const std::string& directory) {
  for (const auto& entry : std::filesystem::recursive_directory_iterator(directory)) {
    const int file = ::open(entry.path().c_str(), O_RDONLY | O_CLOEXEC);
    ::fdatasync(file);
    ::posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED);
    ::close(file);
  }
}

uint64_t faults_of_process() {
  rusage usage{};
  ::getrusage(RUSAGE_SELF, &usage);
  return static_cast<uint64_t>(usage.ru_majflt);
}

// Counts the pages that this thread reads from the disk.
uint64_t pages_read_by(const std::function<void()>& work) {
  const uint64_t before = disk_reads_of_thread().pages;
  work();
  return disk_reads_of_thread().pages - before;
}

// Compares the pages that a scan reads by itself, with and without read-ahead. `scan` opens its own store.
void check_loop_is_spared(const std::string& directory, const std::function<uint64_t(bool asks)>& scan) {
  evict_files(directory);
  const uint64_t alone = scan(false);
  if (alone < 200) {
    WARN("the file system keeps its files in memory");
    return;
  }
  evict_files(directory);
  const uint64_t helped = scan(true);
  CHECK(helped * 50 < alone);
}

Bytes hashed_row_key(uint64_t hash, uint64_t row = 0) {
  Bytes key("\0\1", 2);
  append_big_endian(key, hash);
  append_big_endian(key, row);
  return key;
}

MemtablePair random_rows(Prng& prng, size_t rows, size_t value_bytes) {
  MemtablePair changes;
  for (size_t i = 0; i < rows; ++i) changes.rows.change(hashed_row_key(prng.next()), Bytes(value_bytes, 'v'));
  return changes;
}

std::unique_ptr<LmdbTable> open_cold_table(const std::string& directory, const LmdbTable::Options& options) {
  evict_files(directory);
  auto table = LmdbTable::open(directory, options);
  REQUIRE(table);
  return std::move(*table);
}

void write_and_merge(LmdbTable& table, const MemtablePair& changes) {
  std::optional<Error> error;
  REQUIRE(table.write(changes, {}, error) == Table::Written::done);
  while (table.wants_merge()) REQUIRE(table.merge(error) == Table::Written::done);
}

// Reads one step of the store, and returns the key at which the next step begins.
Bytes walk_step(Store& store, const ScanStep& step, size_t& all_rows) {
  Bytes next;
  size_t rows = 0, bytes = 0;
  const auto visit = [&](BytesView key, BytesView value) {
    if (rows >= step.rows || bytes >= step.bytes) next = key;
    if (!next.empty()) return false;
    ++rows, ++all_rows;
    bytes += key.size() + value.size();
    return true;
  };
  const auto& [from, to] = step.ranges.front();
  REQUIRE((step.is_meta ? store.walk_meta(from, to, visit) : store.walk(from, to, visit)));
  return next;
}

}  // namespace

TEST_CASE("scan prefetcher: the loop reads from the disk, only then do steps of that source wait",
          "[storage][scans]") {
  HeldScans scans;
  CHECK_FALSE(scans.ask(1));
  pretended_reads = {.faults = 1, .pages = 1};
  CHECK_FALSE(scans.prefetcher.check_cold(HeldScans::Source::log));
  for (const uint64_t id : {1U, 2U, 1U, 2U}) CHECK(scans.ask(id));
  scans.finish_all();
  for (const uint64_t id : {1U, 2U, 1U}) CHECK_FALSE(scans.ask(id));
  CHECK(scans.fetches == 2);
  ++pretended_reads.pages;
  CHECK(scans.prefetcher.check_cold(HeldScans::Source::log));

  scans.now = scans.now + Duration::seconds(10);
  CHECK(scans.ask(1));
  scans.finish_all();
}

TEST_CASE("scan prefetcher: many steps read nothing, no further step waits", "[storage][scans]") {
  HeldScans scans;
  ++pretended_reads.faults;
  uint64_t id = 0;
  for (const bool is_on_disk : {true, false}) {
    scans.is_on_disk = is_on_disk;
    for (int step = 0; step < (is_on_disk ? 100 : 64); ++step) {
      REQUIRE(scans.ask(++id));
      scans.now = scans.now + Duration::millis(100);
      scans.finish_all();
    }
  }
  CHECK_FALSE(scans.ask(++id));
  scans.finish_all();
}

TEST_CASE("scan prefetcher: more steps than slots, no step waits twice", "[storage][scans]") {
  constexpr uint64_t kSameBucket = uint64_t{1} << 32, kSteps = 10;
  HeldScans scans;
  ++pretended_reads.faults;
  std::vector<uint64_t> waited;
  for (uint64_t step = 1; step <= kSteps; ++step) {
    if (scans.ask(step * kSameBucket)) waited.push_back(step * kSameBucket);
    scans.finish_all();
  }
  REQUIRE(waited.size() < kSteps);
  scans.now = scans.now + Duration::seconds(10);
  for (const uint64_t id : waited) CHECK_FALSE(scans.ask(id));
  CHECK(scans.ask(kSteps * kSameBucket));  // Used steps make room.
  scans.finish_all();
}

TEST_CASE("scan prefetcher: a step grows a little while it waits, it keeps its id", "[storage][scans]") {
  const std::vector<LogPosition> records{{8}, {16}, {24}, {32}, {40}, {48}};
  CHECK(id_of_step(std::span(records).first(4)) == id_of_step(records));
  CHECK(id_of_step(std::span(records).last(4)) != id_of_step(records));
  CHECK(id_of_step({{{"a", "c"}}, 100, 100}) == id_of_step({{{"a", "c"}}, 101, 101}));
  CHECK(id_of_step({{{"a", "c"}}, 100, 100}) != id_of_step({{{"b", "c"}}, 100, 100}));
  CHECK(id_of_step({{{"a", "c"}}, 100, 100}) != id_of_step({{{"a", "c"}}, 100, 100, true}));
}

TEST_CASE("scan prefetcher: a cold scan asks before each step, the loop reads next to nothing",
          "[storage][scans]") {
  const auto [rows, value_bytes, is_meta] = GENERATE(table<size_t, size_t, bool>(
      {{30'000, 100, false}, {1'000, 3'000, false}, {60, 150'000, false}, {60, 150'000, true}}));
  CAPTURE(value_bytes, is_meta);
  const TemporaryDirectory directory;
  DiskStoreOptions options = small_options(directory.path());
  options.memtable_bytes = 16U << 20;
  {
    const auto store = must_recover(options);
    Prng prng(1);
    Batch batch;
    for (size_t i = 0; i < rows; ++i)
      (is_meta ? batch.meta : batch.rows)
          .push_back(put(hashed_row_key(prng.next()), Bytes(value_bytes, 'v')));
    const bool is_committed = static_cast<bool>(store->commit(std::move(batch)));
    REQUIRE(is_committed);
    REQUIRE(store->begin_checkpoint({}));
    wait_checkpoint(*store);
  }
  merge_all(directory.path() + "/rows");
  check_loop_is_spared(directory.path(), [&, rows = rows, is_meta = is_meta](bool asks) {
    const auto store = must_recover(options);
    size_t seen = 0;
    const uint64_t pages = pages_read_by([&] {
      for (Bytes from = hashed_row_key(0); !from.empty();) {
        const ScanStep step{{{from, Bytes("\0\2", 2)}}, 1'000, 256U << 10, is_meta};
        while (asks && store->read_ahead(ScanStep(step))) wait_events(*store);
        from = walk_step(*store, step, seen);
      }
    });
    CHECK(seen == rows);
    return pages;
  });
}

TEST_CASE("scan prefetcher: sparse records of a cold log, the loop reads next to nothing",
          "[storage][scans]") {
  const TemporaryDirectory directory;
  DiskStoreOptions options = small_options(directory.path());
  options.log_segment_bytes = 1U << 20;
  const auto store = must_recover(options);
  std::vector<LogPosition> records;
  for (size_t i = 0; i < 300; ++i) {
    const Bytes record(i % 50 == 1 ? 200'000 : i * 40 + 1, 'r');
    const auto at = store->commit({.records = {record, Bytes(9'000, 'x')}});
    REQUIRE(at);
    records.push_back(at->front());
    if (i % 20 == 19) wait_durable(*store);
  }
  check_loop_is_spared(directory.path(), [&](bool asks) {
    // This read lets the store notice that its log is cold.
    REQUIRE(store->read_log(records.front()));
    return pages_read_by([&] {
      while (asks && store->read_log_ahead(records)) wait_events(*store);
      for (const LogPosition record : records) REQUIRE(store->read_log(record));
    });
  });
}

TEST_CASE("scan prefetcher: several ranges over side trees, a fetch covers all that the scan reads",
          "[storage][scans]") {
  const TemporaryDirectory directory;
  const LmdbTable::Options options{
      .runs_bytes = 64U << 10,
      .sides = {.is_allowed = [] { return true; }, .distance_min = 4, .rows_per_side_row = 2}};
  {
    Prng prng(2);
    const auto table = open_cold_table(directory.path(), options);
    for (const size_t rows : {40'000U, 3'000U, 3'000U}) write_and_merge(*table, random_rows(prng, rows, 200));
    REQUIRE(table->side_trees() > 0);
  }
  check_loop_is_spared(directory.path(), [&](bool asks) {
    const auto table = open_cold_table(directory.path(), options);
    uint64_t pages = 0;
    for (uint64_t first = 0; first < 248; first += 8) {
      ScanStep step{{}, 100'000, 100U << 20};
      for (const uint64_t leaf : {first, first + 3, first + 6})
        step.ranges.push_back({hashed_row_key(leaf << 56), hashed_row_key((leaf + 1) << 56)});
      if (asks) {
        const auto fetch = table->plan_fetch(ScanStep(step));
        CHECK(fetch->parts() >= step.ranges.size());
        fetch->read_parts();
        fetch->finish();
      }
      pages += pages_read_by([&] {
        const auto cursor = table->cursor(Table::Part::rows, {});
        for (const auto& [from, to] : step.ranges)
          for (cursor->seek(from); cursor->valid() && cursor->key() < to;) cursor->next();
      });
    }
    return pages;
  });
}

TEST_CASE("scan prefetcher: a step follows another, it is divided among all threads", "[storage][scans]") {
  const TemporaryDirectory directory;
  Prng prng(3);
  const auto table = open_cold_table(directory.path(), {.runs_bytes = 64U << 10});
  write_and_merge(*table, random_rows(prng, 5'000, 100));
  const ScanStep step{{{hashed_row_key(0), Bytes("\0\2", 2)}}, 500, 1U << 20};
  CHECK(table->plan_fetch(ScanStep(step))->parts() == 0);
  table->plan_fetch(ScanStep(step))->finish();
  CHECK(table->plan_fetch(ScanStep(step))->parts() >= kFetchThreads);
}

TEST_CASE("scan prefetcher: a listing of keys, the fetch passes over the rows of large keys",
          "[storage][scans]") {
  constexpr uint64_t kKeys = 16, kRowsOfKey = 1'000;
  const TemporaryDirectory directory;
  MemtablePair changes;
  for (uint64_t row = 0; row < kKeys * kRowsOfKey; ++row)
    changes.rows.change(hashed_row_key(row / kRowsOfKey << 60, row), Bytes(500, 'v'));
  write_and_merge(*open_cold_table(directory.path(), {.runs_bytes = 64U << 10}), changes);
  const auto table = open_cold_table(directory.path(), {});
  CHECK(pages_read_by([&] {
          table->plan_fetch({{{hashed_row_key(0), Bytes("\0\2", 2)}}, kKeys, 0})->finish();
        }) < kKeys * 10);
  const auto seek_each_key = [&] {
    const auto cursor = table->cursor(Table::Part::rows, {});
    for (uint64_t key = 0; key < kKeys; ++key) cursor->seek(hashed_row_key(key << 60));
  };
  CHECK(pages_read_by(seek_each_key) == 0);
}

TEST_CASE("merge prefetcher: scattered rows enter a cold tree, other threads read most of its pages",
          "[storage][scans]") {
  const TemporaryDirectory directory;
  const LmdbTable::Options options{.runs_bytes = 16U << 10};
  Prng prng(4);
  write_and_merge(*open_cold_table(directory.path(), options), random_rows(prng, 30'000, 1'000));
  const auto table = open_cold_table(directory.path(), options);
  const auto merge = [&] { write_and_merge(*table, random_rows(prng, 1'000, 100)); };
  const uint64_t of_all_before = faults_of_process(), own_before = disk_reads_of_thread().faults;
  for (int i = 0; i < 4; ++i) merge();
  const uint64_t of_all = faults_of_process() - of_all_before;
  if (of_all < 1'000) {
    WARN("the file system keeps its files in memory");
    return;
  }
  CHECK((disk_reads_of_thread().faults - own_before) * 3 < of_all * 2);
}
