// Checkpoints that are larger than what LMDB keeps in memory: a set that gets a quarter of a million members
// with one command is one batch. Half a gigabyte, and so not among the fast tests.

#include <catch2/catch.hpp>
#include <functional>

#include "storage/tables/lmdb_table.h"
#include "tests/storage/store_harness.h"

using namespace atolldb;
using namespace atolldb::storage;
using namespace atolldb::storage::testing;

TEST_CASE("lmdb table: one write changes more pages than a transaction holds, all of it is there",
          "[storage][.large]") {
  constexpr uint64_t kRows = 150'000;
  const TemporaryDirectory dir;
  const auto table = LmdbTable::open(dir.path(), {});
  REQUIRE(table);
  const Bytes large(2500, 'v');  // a page each, right into the tree
  const auto write = [&](const std::function<std::optional<Bytes>(uint64_t row)>& value) {
    MemtablePair changes;
    for (uint64_t row = 0; row < kRows; ++row)
      if (row % 2 == 0 || value(row) == large) changes.rows.change(number_key(row), value(row));
    std::optional<Error> error;
    const Table::Written written = (*table)->write(changes, {1}, error);
    if (error) FAIL_CHECK(error->message);
    return written == Table::Written::done;
  };
  REQUIRE(write([&](uint64_t) { return large; }));
  REQUIRE((*table)->above().empty());
  REQUIRE(write([](uint64_t row) { return row % 4 == 0 ? std::nullopt : std::optional<Bytes>("new"); }));
  merge_all(**table);
  Bytes value;
  uint64_t wrong = 0;
  for (uint64_t row = 0; row < kRows; ++row) {
    const Found found = (*table)->get(Table::Part::rows, number_key(row), value);
    const bool erased = row % 4 == 0, changed = row % 2 == 0;
    if (found != (erased ? Found::no : Found::yes)) ++wrong;
    if (!erased && value != (changed ? "new" : large)) ++wrong;
  }
  CHECK(wrong == 0);
}
