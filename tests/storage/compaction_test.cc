// Compacts an LMDB table without threads, so that writes and crashes can come between any two steps.

#include <catch2/catch.hpp>
#include <filesystem>
#include <map>

#include "crdt/base/prng.h"
#include "storage/tables/lmdb_compactor.h"
#include "storage/tables/lmdb_table.h"
#include "tests/storage/disk_fixture.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

namespace {

struct CompactedTable {
  using State = Compaction::State;
  static constexpr uint64_t kKeys = 3000;

  explicit CompactedTable(uint64_t keys = kKeys, size_t value_bytes = 300) {
    MemtablePair changes;
    for (uint64_t n = 0; n < keys; ++n) change(changes, Table::Part::rows, n, Bytes(value_bytes, 'v'));
    for (uint64_t n = 0; n < kKeys; n += 4) change(changes, Table::Part::meta, n, Bytes(value_bytes, 'm'));
    write(changes);
    merge_everything();
  }
  std::unique_ptr<LmdbTable> open(const std::string& path) {
    auto opened = LmdbTable::open(path, {256U << 10, 256U << 10, &faults});
    REQUIRE(opened);
    return std::move(*opened);
  }
  void change(MemtablePair& changes, Table::Part part, uint64_t n, std::optional<Bytes> value) {
    expected[{part, n}] = value;
    (part == Table::Part::rows ? changes.rows : changes.meta).change(number_key(n), std::move(value));
  }
  void erase_rows(MemtablePair& changes, uint64_t from, uint64_t to) {
    changes.rows.erase_range(number_key(from), number_key(to));
    for (uint64_t n = from; n < to; ++n) expected[{Table::Part::rows, n}].reset();
  }
  bool is_done(Table::Written written) const {
    if (written == Table::Written::done) return true;
    REQUIRE(written == Table::Written::needs_remap);
    REQUIRE(table->remap());
    return false;
  }
  void write(const MemtablePair& changes) {
    while (table->is_full()) step();
    ++position.value;
    while (!is_done(table->write(changes, position, error))) continue;
  }
  // A checkpoint of large values goes straight into the tree if there are no runs.
  void write_at_random(Prng& dice, bool large) {
    MemtablePair changes;
    const uint64_t from = dice.below(kKeys);
    erase_rows(changes, from, from + 20);
    for (int i = 0; i < (large ? 4 : 150); ++i) {
      std::optional<Bytes> value =
          std::to_string(dice.next()) + Bytes(dice.below(large ? 100'000 : 900), 'w');
      if (dice.chance(1, 4)) value.reset();
      change(changes, i % 4 == 3 ? Table::Part::meta : Table::Part::rows, dice.below(kKeys + 50), value);
    }
    write(changes);
  }
  void step() { is_done(table->merge(error)); }
  void merge_everything() {
    table->merge_soon(position.value);
    while (table->wants_merge()) step();
  }
  State state() const { return table->compactor().progress().state; }
  State compact() {
    table->compactor().begin();
    while (table->wants_merge()) step();
    CHECK_FALSE(std::filesystem::exists(dir.path() + "/compacting"));
    return state();
  }
  size_t wrong_entries(Table& in) const {
    size_t wrong = 0;
    for (const auto& [name, value] : expected) {
      Bytes read;
      const Bytes key = number_key(name.second);
      const Found found =
          name.first == Table::Part::rows ? get_row(in, key, read) : in.get(name.first, key, read);
      wrong += (value ? found == Found::yes && read == *value : found == Found::no) ? 0 : 1;
    }
    in.end_read();
    return wrong;
  }
  // Opens the files as a kill would leave them.
  void check_restart() {
    const TemporaryDirectory other;
    std::filesystem::copy(dir.path(), other.path(), std::filesystem::copy_options::recursive);
    const auto restarted = open(other.path());
    REQUIRE(restarted->checkpoint() == position);
    REQUIRE(wrong_entries(*restarted) == 0);
    REQUIRE_FALSE(std::filesystem::exists(other.path() + "/compacting"));
  }
  // Flips a bit at this distance from the beginning of a row's key.
  void damage(uint64_t n, size_t offset) {
    table.reset();
    Bytes file = read_whole(dir.path() + "/data.mdb");
    const Bytes stored = number_key(n) + Bytes("\0\0\1\0", 4);
    for (size_t at = file.find(stored); at != Bytes::npos; at = file.find(stored, at + 1))
      file[at + offset] ^= 64;
    write_whole(dir.path() + "/data.mdb", file);
    table = open(dir.path());
  }

  TemporaryDirectory dir;
  DiskFaults faults;
  std::unique_ptr<LmdbTable> table = open(dir.path());
  std::map<std::pair<Table::Part, uint64_t>, std::optional<Bytes>> expected;
  LogPosition position;
  std::optional<Error> error;
};

}  // namespace

TEST_CASE("compaction: writes and kills between all steps, nothing is lost (G1)", "[storage][compaction]") {
  const bool large = GENERATE(false, true);
  Prng dice(7);
  CompactedTable at;
  int steps = 0;
  for (at.table->compactor().begin(); at.state() == Compaction::State::running; ++steps) {
    at.table->compactor().begin();  // A second order changes nothing.
    at.write_at_random(dice, large);
    at.step();
    REQUIRE(at.wrong_entries(*at.table) == 0);
    at.check_restart();
  }
  CHECK(at.state() == Compaction::State::done);
  CHECK(steps > 10);
}

TEST_CASE("compaction: scattered deletions, the file shrinks by the estimate", "[storage][compaction]") {
  CompactedTable at(20'000);
  MemtablePair changes;
  for (uint64_t n = 0; n < 20'000; n += 2) at.change(changes, Table::Part::rows, n, std::nullopt);
  at.write(changes);
  at.merge_everything();
  REQUIRE(at.table->reserve(0));
  const uint64_t estimate = at.table->used_bytes() - at.table->reclaimable_bytes();
  REQUIRE(at.compact() == Compaction::State::done);
  const uint64_t size = std::filesystem::file_size(at.dir.path() + "/data.mdb");
  CHECK(size < 4'000'000);
  CHECK(static_cast<double>(size) == Approx(estimate).epsilon(0.1));
  at.check_restart();
}

TEST_CASE("compaction: a full disk or a cancellation, the copy goes and a later one works",
          "[storage][compaction]") {
  const bool is_cancelled = GENERATE(false, true);
  const int steps = GENERATE(0, 5);
  CompactedTable at;
  at.table->compactor().begin();
  for (int i = 0; i < steps; ++i) at.step();
  at.faults.full = !is_cancelled;
  if (is_cancelled) at.table->compactor().cancel();
  at.step();
  CHECK(at.state() == (is_cancelled ? Compaction::State::cancelled : Compaction::State::failed));
  if (!is_cancelled) CHECK_THAT(at.table->compactor().progress().error, Catch::Contains("make room"));
  CHECK_FALSE(std::filesystem::exists(at.dir.path() + "/compacting"));
  at.faults.full = false;
  CHECK(at.compact() == Compaction::State::done);
  at.check_restart();
}

TEST_CASE("compaction: a checkpoint finds the disk full after the switch, the old file is freed at once",
          "[storage][compaction]") {
  CompactedTable at;
  for (at.table->compactor().begin(); at.table->compactor().progress().bytes_after == 0;) at.step();
  REQUIRE(at.state() == Compaction::State::running);
  at.faults.no_checkpoints = true;
  REQUIRE(at.table->write({}, at.position, at.error) == Table::Written::disk_full);
  CHECK(at.state() == Compaction::State::done);
  at.check_restart();
}

TEST_CASE("compaction: a damaged value stays damaged, and a damaged order stops it",
          "[storage][compaction]") {
  CompactedTable at;
  at.damage(1001, 50);
  CHECK(at.compact() == Compaction::State::done);
  Bytes value;
  CHECK(get_row(*at.table, number_key(1001), value) == Found::damaged);
  CHECK(at.wrong_entries(*at.table) == 1);
  at.damage(2001, 0);
  CHECK(at.compact() == Compaction::State::failed);
  CHECK_THAT(at.table->compactor().progress().error, Catch::Contains("is damaged"));
}

TEST_CASE("merge: a large erased range takes several steps, and later rows survive",
          "[storage][compaction]") {
  CompactedTable at(70'000, 1);
  MemtablePair changes;
  at.erase_rows(changes, 10, 69'990);
  for (const uint64_t n : {20U, 69'000U}) at.change(changes, Table::Part::rows, n, Bytes(10'000, 'n'));
  at.write(changes);
  while (!at.is_done(at.table->merge(at.error))) continue;
  CHECK(at.table->wants_merge());
  at.check_restart();
  at.merge_everything();
  at.check_restart();
}
