// Rows between a checkpoint and the tree, in a store with its threads at work (storage/tables/lmdb_runs.h).

#include <sys/stat.h>

#include <algorithm>
#include <catch2/catch.hpp>

#include "crdt/base/prng.h"
#include "tests/storage/disk_fixture.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

namespace {

constexpr uint64_t kRowsOfRun = 1000;

// One run with all rows in it.
void write_run_of(const DiskStoreOptions& options, bool erases_first) {
  auto store = must_recover(options);
  Batch batch;
  if (erases_first) batch.erased.push_back({number_key(0), number_key(kRowsOfRun)});
  for (uint64_t n = 0; n < kRowsOfRun; ++n) batch.rows.push_back(put(number_key(n), Bytes(50, 'v')));
  REQUIRE(store->commit(std::move(batch)));
  REQUIRE(store->begin_checkpoint({}));
  wait_checkpoint(*store);
}

bool walks(Store& store, const Bytes& from, const Bytes& to) {
  return store.walk(from, to, [](BytesView, BytesView) { return true; });
}

}  // namespace

TEST_CASE(
    "disk store: damage among rows that are not in the tree yet, it is known until they are erased"
    " (hazard 59)",
    "[storage][disk]") {
  const bool erases_first = GENERATE(false, true);  // as a partition that is fetched again
  CAPTURE(erases_first);
  constexpr uint64_t kDamaged = 500;
  TemporaryDirectory dir;
  const DiskStoreOptions options = small_options(dir.path());
  write_run_of(options, erases_first);
  REQUIRE(flip_byte_behind(dir.path() + "/rows/data.mdb", number_key(kDamaged)));
  Batch::Range damaged;
  for (const bool merged : {false, true}) {  // what is merged no longer says that something was wrong
    CAPTURE(merged);
    if (merged) merge_all(dir.path() + "/rows");
    auto store = must_recover(options);
    REQUIRE(store->rows_damaged().size() == 1);
    damaged = store->rows_damaged().front();
    CHECK((damaged.from <= number_key(kDamaged) && number_key(kDamaged) < damaged.to));
    CHECK((damaged.from > number_key(kDamaged - 50) && damaged.to < number_key(kDamaged + 50)));
    Bytes value;
    CHECK(store->get(number_key(kDamaged), value) == Found::damaged);
    CHECK(store->get(number_key(kDamaged - 50), value) == Found::yes);
    CHECK(store->get(number_key(kDamaged + 50), value) == Found::yes);
    CHECK_FALSE(walks(*store, number_key(0), number_key(kRowsOfRun)));
    CHECK(walks(*store, number_key(0), damaged.from));
  }
  {
    auto store = must_recover(options);
    REQUIRE(store->commit({{}, {}, {}, {damaged}}));
    Bytes value;
    CHECK(store->get(number_key(kDamaged), value) == Found::no);
    REQUIRE(store->begin_checkpoint({}));
    wait_checkpoint(*store);
  }
  CHECK(must_recover(options)->rows_damaged().empty());
}

TEST_CASE("disk store: the newer one of two versions is damaged, the older one is not handed out",
          "[storage][disk]") {
  TemporaryDirectory dir;
  const DiskStoreOptions options = small_options(dir.path());
  const Bytes key = number_key(kRowsOfRun / 2);
  write_run_of(options, false);
  {
    auto store = must_recover(options);
    REQUIRE(store->commit({{}, {put(key, "the newer value")}, {}, {}}));
    REQUIRE(store->begin_checkpoint({}));
    wait_checkpoint(*store);
  }
  std::string bytes = read_whole(dir.path() + "/rows/data.mdb");
  const size_t at = bytes.find("the newer value");
  REQUIRE(at != std::string::npos);
  bytes[at] ^= 1;
  write_whole(dir.path() + "/rows/data.mdb", bytes);
  auto store = must_recover(options);
  Bytes value;
  CHECK(store->get(key, value) == Found::damaged);
  CHECK_FALSE(walks(*store, key, key + "x"));
}

// A reader that stays keeps LMDB from using pages again (docs/internals/hazards.md, 29).
TEST_CASE("disk store: rows go into the tree while nothing else happens, each step lets go of the last one",
          "[storage][disk]") {
  TemporaryDirectory dir;
  const DiskStoreOptions options = small_options(dir.path());
  auto store = must_recover(options);
  Prng prng(3);
  const auto above = [&] { return store->usage().memtable_bytes; };
  for (int round = 0; above() < options.memtable_bytes; ++round) {
    REQUIRE(round < 100);
    Batch batch;
    for (int i = 0; i < 2000; ++i) batch.rows.push_back(put(number_key(prng.next()), Bytes(20, 'v')));
    REQUIRE(store->commit(std::move(batch)));
    REQUIRE(store->begin_checkpoint({}));
    wait_checkpoint(*store);
  }
  while (above() > 0) {
    Bytes value;
    store->get(number_key(1), value);  // and no other call before there is news
    wait_events(*store);
  }
}

TEST_CASE("disk store: written faster than rows go into the tree, what waits for that has a bound",
          "[storage][disk]") {
  TemporaryDirectory dir;
  DiskStoreOptions options = small_options(dir.path());
  options.memtable_bytes = 128u << 10;
  auto store = must_recover(options);
  Prng prng(4);
  size_t most = 0;
  for (int i = 0; i < 100'000; ++i) {
    while (!store->has_room()) {
      if (store->wants_checkpoint()) store->begin_checkpoint({});
      wait_events(*store);
      most = std::max(most, store->usage().memtable_bytes);
    }
    REQUIRE(store->commit({{}, {put(number_key(prng.next()), Bytes(20, 'v'))}, {}, {}}));
    if (store->wants_checkpoint()) store->begin_checkpoint({});
  }
  CHECK(most > options.memtable_bytes);
  CHECK(most < 7 * options.memtable_bytes);
}

TEST_CASE("disk store: an empty table gets rows, only then is its whole reserve allocated",
          "[storage][disk]") {
  TemporaryDirectory dir;
  DiskStoreOptions options = small_options(dir.path());
  options.memtable_bytes = 8U << 20;
  options.defers_reserve = true;
  const auto allocated_mib = [&] {
    struct stat file {};
    REQUIRE(::stat((dir.path() + "/rows/data.mdb").c_str(), &file) == 0);
    return file.st_blocks / 2048;
  };
  auto store = must_recover(options);
  CHECK(allocated_mib() == 1);
  REQUIRE(store->commit({{"r"}, {put("a", Bytes(200'000, 'x'))}, {}}));
  REQUIRE(store->begin_checkpoint({}));
  wait_checkpoint(*store);
  CHECK(allocated_mib() >= 40);
}
