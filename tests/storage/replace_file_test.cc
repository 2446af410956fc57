// A small file is replaced whole, or not at all.

#include "storage/files/replace_file.h"

#include <catch2/catch.hpp>
#include <filesystem>
#include <fstream>

#include "tests/storage/disk_fixture.h"

namespace atolldb::storage {

TEST_CASE("replace_file: a replacement succeeds or fails, one whole file remains", "[storage]") {
  const testing::TemporaryDirectory dir;
  const std::string path = dir.path() + "/file";
  std::ofstream(path + ".new") << "left by a crash";
  REQUIRE(replace_file(path, "old", {.mode = 0666, .ignores_umask = true}));
  CHECK(std::filesystem::status(path).permissions() == std::filesystem::perms{0666});
  CHECK(!replace_file(path, "newer", {.last_check = [] { return Error{Errc::busy, "edited"}; }}));
  CHECK(std::filesystem::file_size(path) == 3);
  CHECK(!std::filesystem::exists(path + ".new"));
}

}  // namespace atolldb::storage
