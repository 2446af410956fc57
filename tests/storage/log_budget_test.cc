// How much log a store keeps: its limit, holds, the precedence of data, and logs of very many segments.

#include "storage/log/log_budget.h"

#include <catch2/catch.hpp>

#include "storage/files/posix_files.h"
#include "storage/log/log_format.h"
#include "storage/log/log_recovery.h"
#include "tests/storage/store_harness.h"
#include "tests/storage/virtual_store.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

namespace {

constexpr uint64_t kLogMiB = uint64_t{1} << 20, kLogGiB = uint64_t{1} << 30, kLogSegment = 64U << 10;

LogBudget daemon_budget(DiskSpace disk, uint64_t kept, uint64_t fixed_limit = 0) {
  return {{.bytes_max = fixed_limit > 0 ? fixed_limit : kLogGiB,
           .follows_disk = fixed_limit == 0,
           .segment_bytes = 16 * kLogMiB,
           .step_bytes = 64 * kLogMiB},
          disk,
          kept};
}

TEST_CASE("log budget: the default limit, is a fifth of the disk and at least 1 GiB", "[storage][budget]") {
  CHECK(daemon_budget({4000 * kLogGiB, 3000 * kLogGiB}, 0).allowed(true) == 800 * kLogGiB);
  CHECK(daemon_budget({4 * kLogGiB, 4 * kLogGiB}, 0).allowed(true) == kLogGiB);
  CHECK(daemon_budget({}, 0).allowed(true) == kLogGiB);
  CHECK(daemon_budget({4000 * kLogGiB, 3000 * kLogGiB}, 0, kLogGiB + 1).allowed(true) == kLogGiB + 1);
}

TEST_CASE("log budget: the disk runs short, the log shrinks down to its floor", "[storage][budget]") {
  CHECK(daemon_budget({1000 * kLogGiB, 140 * kLogGiB}, 200 * kLogGiB).allowed(true) / kLogGiB == 190);
  CHECK(daemon_budget({1000 * kLogGiB, 70 * kLogGiB}, 80 * kLogGiB).allowed(true) == 50 * kLogGiB);
  CHECK(daemon_budget({1000 * kLogGiB, 0}, 50 * kLogGiB).allowed(true) == 25 * kLogGiB);
  CHECK(daemon_budget({1000 * kLogGiB, kLogGiB}, 0).allowed(true) == kLogGiB);
  CHECK(daemon_budget({900 * kLogMiB, 0}, 100 * kLogMiB).allowed(true) == 64 * kLogMiB);
  CHECK(daemon_budget({900 * kLogMiB, 0}, 100 * kLogMiB, kLogMiB).allowed_by_disk() == kLogMiB);
  CHECK(daemon_budget({1000 * kLogGiB, 500 * kLogGiB}, 2 * kLogGiB).allowed(false) == 1984 * kLogMiB);
  CHECK(daemon_budget({1000 * kLogGiB, 500 * kLogGiB}, kLogGiB).allowed(false) == kLogGiB);
}

// A store whose peer is away, so that nothing releases the log.
struct LaggingLog {
  explicit LaggingLog(uint64_t limit, uint64_t capacity = UINT64_MAX, bool follows_disk = false) {
    options.log_segment_bytes = kLogSegment;
    options.memtable_bytes = 256U << 10;
    options.log_bytes_max = limit;
    options.log_follows_disk = follows_disk;
    disk.capacity_bytes = capacity;
    restart();
  }
  void restart() {
    store.reset();
    store = std::make_unique<VirtualStore>(disk, options, ++incarnation);
    const auto accept = [](LogPosition, BytesView) { return true; };
    REQUIRE(store->recover(accept, accept));
    settle();
  }
  void settle() {
    for (int round = 0; round < 3; ++round) {
      store->run(now);
      if (store->has_news()) store->poll();
      if (store->wants_checkpoint()) store->begin_checkpoint({});
    }
  }
  void pass(Duration time) {
    now = now + time;
    settle();
  }
  static Bytes record(size_t number) { return number_key(number) + Bytes(30'000, 'r'); }
  // Two records fill a segment.
  void write(uint64_t log_bytes, bool adds_rows = false) {
    for (uint64_t n = 0; n < 2 * log_bytes / kLogSegment; ++n) {
      Batch batch{{record(positions.size())}, {}, {}};
      if (adds_rows) batch.rows.push_back(put(number_key(positions.size()), Bytes(30'000, 'v')));
      const auto at = store->commit(std::move(batch));
      if (!at) FAIL(at.error().message);
      positions.push_back(at->front());
      settle();
    }
  }
  uint64_t kept() const { return store->usage().log_bytes; }
  uint64_t free_bytes() const { return disk.capacity_bytes - disk.used_bytes(); }

  VirtualStoreOptions options;
  VirtualDisk disk;
  std::unique_ptr<VirtualStore> store;
  std::vector<LogPosition> positions;
  uint64_t incarnation = 0;
  Instant now{0};
};

TEST_CASE("log limit: it follows the disk or is fixed, the store keeps and reports that much",
          "[storage][budget]") {
  const bool follows_disk = GENERATE(false, true);
  LaggingLog log(kLogMiB, 20 * kLogMiB, follows_disk);
  log.write(6 * kLogMiB);
  log.store->hold_log(std::nullopt);
  CHECK(log.kept() == (follows_disk ? 4 : 1) * kLogMiB);
  CHECK(log.store->usage().log_bytes_max == log.kept());
  log.settle();
  CHECK(log.store->wake_at() == Instant::never());
}

TEST_CASE("log hold: the log exceeds its limit, the held part stays until it is released",
          "[storage][budget]") {
  LaggingLog log(kLogMiB);
  log.write(kLogMiB / 2);
  const LogPosition held = log.positions[5];
  log.store->hold_log(held);
  log.write(3 * kLogMiB);
  CHECK(log.store->log_begin() == log.positions[4]);
  CHECK(log.store->usage().log_bytes_max == kLogMiB);
  log.store->release_log(log.positions[10]);
  CHECK(log.store->log_begin() == log.positions[10]);
  log.store->hold_log(std::nullopt);
  CHECK(log.kept() == kLogMiB);
}

TEST_CASE("log hold: the store restarts, the log that it finds is held at first", "[storage][budget]") {
  LaggingLog log(kLogMiB);
  log.store->hold_log(LogPosition{});
  log.write(3 * kLogMiB);
  log.restart();
  log.write(kLogMiB / 2);
  log.store->release_log({});
  CHECK(log.store->log_begin() == log.positions[0]);
  SECTION("the hold is renewed") {
    log.store->hold_log(LogPosition{});
    log.write(2 * kLogMiB);
    CHECK(log.store->log_begin() == log.positions[0]);
  }
  SECTION("nothing is held") {
    log.store->hold_log(std::nullopt);
    CHECK(log.kept() <= kLogMiB);
  }
  SECTION("the new records exceed the limit") {
    log.write(kLogMiB);
    log.store->release_log({});
    CHECK(log.kept() <= kLogMiB);
  }
}

TEST_CASE("log and data: a held log has taken the disk, it makes way and no write is refused",
          "[storage][budget]") {
  LaggingLog log(kLogGiB, 40 * kLogMiB);
  log.store->hold_log(LogPosition{});
  log.write(45 * kLogMiB);
  CHECK(log.kept() > 32 * kLogMiB);
  CHECK(log.free_bytes() > 5 * kLogMiB);
  log.write(20 * kLogMiB, true);
  CHECK(log.kept() > 13 * kLogMiB);
  CHECK(log.free_bytes() > 5 * kLogMiB);
  CHECK(log.store->usage().log_bytes_max < 15 * kLogMiB);
  log.write(10 * kLogMiB, true);
  CHECK(log.free_bytes() < 4 * kLogMiB);
  CHECK(log.kept() >= 8 * kLogMiB - kLogSegment);
}

TEST_CASE("log and data: the disk of an idle store shrinks, the log drops what is missing only once",
          "[storage][budget]") {
  LaggingLog log(kLogGiB, 40 * kLogMiB);
  log.write(20 * kLogMiB);
  log.disk.capacity_bytes = 22 * kLogMiB;
  REQUIRE(log.store->wake_at() <= log.now + Duration::seconds(1));
  log.now = log.now + Duration::seconds(1);
  log.store->run(log.now);
  REQUIRE(log.store->has_news());
  log.store->poll();
  const uint64_t kept = log.kept();
  CHECK(kept < 18 * kLogMiB);
  CHECK(kept > 17 * kLogMiB);
  log.store->release_log({});  // No segment has been deleted yet.
  CHECK(log.kept() == kept);
  log.settle();
  CHECK(log.free_bytes() >= 22 * kLogMiB / 100 * 15);
  CHECK(log.kept() > 17 * kLogMiB);
  log.store->release_log(log.store->log_end());
  log.settle();
  CHECK(log.store->wake_at() == Instant::never());
}

TEST_CASE("log and data: the data file lacks its reserve, the log shrinks until that fits",
          "[storage][budget]") {
  LaggingLog log(kLogGiB, 40 * kLogMiB);
  log.write(30 * kLogMiB);
  log.options.memtable_bytes = 3 * kLogMiB;  // The reserve is four times as large, and a step twice.
  log.restart();
  for (int retry = 0; retry < 10; ++retry) log.pass(kFullRetry);
  CHECK(log.store->has_room());
  CHECK(log.kept() > 20 * kLogMiB);
}

TEST_CASE("long log: many segments are written, read, recovered and recycled, few files are open",
          "[storage][budget]") {
  LaggingLog log(kLogGiB);
  log.write(300 * kLogSegment);
  CHECK(log.kept() == 300 * kLogSegment);
  CHECK(log.disk.open_files() < 72);
  if (GENERATE(false, true)) {
    const uint64_t syncs = log.disk.activity().syncs;
    log.restart();
    CHECK(log.disk.activity().syncs - syncs < 10);
    CHECK(log.disk.open_files() < 8);
  }
  for (size_t i = 0; i < log.positions.size(); ++i) {
    const size_t number = i * 7 % log.positions.size();
    const Result<Bytes> record = log.store->read_log(log.positions[number]);
    REQUIRE((record && *record == LaggingLog::record(number)));
  }
  CHECK(log.disk.open_files() < 88);
  REQUIRE(log.store->begin_checkpoint({}));
  log.settle();
  log.store->release_log(log.store->log_end());
  log.settle();
  CHECK(log.store->read_log(log.positions[0]).error().code == Errc::not_found);
  CHECK(log.disk.files().size() == 5);  // The newest segment stays, and there are four spares.
  CHECK(log.disk.open_files() <= 5);
  log.write(4 * kLogSegment);
  log.restart();
  CHECK_FALSE(log.store->log_damaged());
  CHECK(log.store->read_log(log.positions.back()));
}

TEST_CASE("long log: a segment is closed, its records are still located", "[storage][budget]") {
  LaggingLog log(kLogGiB);
  log.write(3 * kLogSegment);
  log.store.reset();
  VirtualFiles files(log.disk);
  Result<RecoveredLog> found = recover_log(files, "log", {}, 9, nullptr, nullptr);
  REQUIRE(found);
  SegmentPool pool({.directory = "log"}, files, found->next_slot, {[] {}, [] {}});
  const LogWriter writer({}, std::move(found->kept), found->end, found->next_sequence, files, pool, {});
  CHECK_FALSE(writer.locate({found->end}));
  const LogPlace place = writer.locate(log.positions[3]).value_or(LogPlace{});
  const auto file = files.open(place.path);
  REQUIRE(file);
  Bytes number(8, '\0');
  REQUIRE((*file)->read_at(number.data(), number.size(), place.offset + kRecordHeadBytes));
  CHECK(number == number_key(3));
}

TEST_CASE("posix files: a directory's file system, is measured", "[storage][budget]") {
  const TemporaryDirectory directory;
  PosixFiles files;
  const Result<DiskSpace> space = files.space(directory.path());
  REQUIRE(space);
  CHECK(space->free_bytes > 0);
  CHECK(space->free_bytes <= space->total_bytes);
  CHECK_FALSE(files.space(directory.path() + "/absent"));
}

}  // namespace
