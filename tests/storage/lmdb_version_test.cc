#include <lmdb.h>

#include <array>
#include <catch2/catch.hpp>
#include <utility>

#include "tests/storage/disk_fixture.h"

namespace {
using LmdbVersion = std::array<int, 3>;
LmdbVersion loaded_lmdb{MDB_VERSION_MAJOR, MDB_VERSION_MINOR, MDB_VERSION_PATCH};
}  // namespace

// This definition hides the library's function, so that a test can stand for a system with another LMDB.
extern "C" char* mdb_version(int* major, int* minor, int* patch) {
  static std::string name = "LMDB of the test";
  *major = loaded_lmdb[0];
  *minor = loaded_lmdb[1];
  *patch = loaded_lmdb[2];
  return name.data();
}

TEST_CASE("disk store: the system's LMDB has another file format, the store does not open",
          "[storage][disk]") {
  using namespace atolldb::storage;
  using namespace atolldb::storage::testing;
  const TemporaryDirectory dir;
  const auto real = std::exchange(loaded_lmdb, GENERATE(LmdbVersion{0, 9, 90}, LmdbVersion{1, 0, 1}));
  const auto opened = DiskStore::open(small_options(dir.path()));
  loaded_lmdb = real;
  REQUIRE(!opened);
  CHECK_THAT(opened.error().message, Catch::Contains("LMDB of the test, which has another file format"));
  CHECK(must_recover(small_options(dir.path())) != nullptr);
}
