// A mapped file that becomes shorter under the process: what a person and a supervisor are told.

#include "region/io/os/fault_watch.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <catch2/catch.hpp>
#include <cstdlib>

#include "tests/region_io/child_process.h"

namespace atolldb::region {
namespace {

constexpr size_t kBytes = 1u << 20;

// Reads the last byte of a mapping whose file has lost its second half.
[[noreturn]] void read_what_is_gone(int file, int report) {
  const FaultWatch watch([report](const std::string& reason) {
    return ::write(report, reason.data(), reason.size()) > 0 ? 7 : 1;
  });
  const auto* map = static_cast<const volatile char*>(mmap(nullptr, kBytes, PROT_READ, MAP_SHARED, file, 0));
  if (ftruncate(file, kBytes / 2) != 0) _exit(2);
  _exit(map[kBytes - 1] == 0 ? 3 : 4);
}

// What is said when the mapped file at `path` becomes shorter; the process ends with what the watch returns.
std::string reason_when_cut(const std::string& path) {
  const int file = open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
  int report[2];
  REQUIRE((file >= 0 && ftruncate(file, kBytes) == 0 && pipe2(report, O_CLOEXEC) == 0));
  const pid_t child = fork();
  if (child == 0) read_what_is_gone(file, report[1]);
  int status = 0;
  REQUIRE(waitpid(child, &status, 0) == child);
  CHECK((WIFEXITED(status) && WEXITSTATUS(status) == 7));
  char reason[4096];
  const ssize_t size = read(report[0], reason, sizeof reason);
  for (const int fd : {file, report[0], report[1]}) close(fd);
  return {reason, static_cast<size_t>(std::max<ssize_t>(size, 0))};
}

TEST_CASE("fault watch: a mapped file that was cut short, named before the process ends", "[region]") {
  const testing::TemporaryDirectory directory;
  const std::string path = directory.path() + "/data.mdb";
  CHECK_THAT(reason_when_cut(path), Catch::StartsWith(path + " was cut short: found 524288 bytes") &&
                                        Catch::Contains("keep node.key"));
}

TEST_CASE("fault watch: LMDB's lock file, nobody is told to give up the data", "[region]") {
  const testing::TemporaryDirectory directory;
  const std::string path = directory.path() + "/lock.mdb";
  CHECK_THAT(reason_when_cut(path),
             Catch::StartsWith(path) && Catch::Contains("make room") && !Catch::Contains("node.key"));
}

}  // namespace
}  // namespace atolldb::region
