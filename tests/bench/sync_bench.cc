// How long the log's syncs take while a checkpoint goes to the same disk: 14,500 scattered pages, synced in
// pieces as the store does it, against all at once as LMDB alone would, in turn.
//
//   sync_bench [--dir DIR] [--rounds N] [--pages N] [--json]

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "crdt/base/ensure.h"
#include "crdt/base/prng.h"
#include "storage/files/sync_in_pieces.h"
#include "tests/bench/report.h"
#include "tests/command_line.h"

using namespace atolldb;
using namespace atolldb::bench;

namespace {

constexpr size_t kPageBytes = 4096, kRecordBytes = 512;
constexpr size_t kTablePages = 100'000;  // of a million rows
constexpr size_t kLogBytes = 16u << 20;

struct Settings {
  std::string directory = ".";
  uint64_t rounds = 6, pages = 14'500;
  bool json = false;
};

class ScratchFile {
 public:
  ScratchFile(const std::string& path, size_t bytes) : path_(path) {
    fd_ = ::open(path.c_str(), O_RDWR | O_CREAT | O_TRUNC, 0600);
    ensure(fd_ >= 0, "the directory takes files");
    const std::string block(1u << 20, 'x');
    for (size_t at = 0; at < bytes; at += block.size()) write(block.data(), block.size(), at);
    ensure(::fsync(fd_) == 0, "the disk takes what was written");
  }
  ~ScratchFile() {
    ::close(fd_);
    std::filesystem::remove(path_);
  }
  ScratchFile(const ScratchFile&) = delete;
  ScratchFile& operator=(const ScratchFile&) = delete;

  void write(const char* bytes, size_t size, size_t at) {
    ensure(::pwrite(fd_, bytes, size, static_cast<off_t>(at)) == static_cast<ssize_t>(size),
           "the disk has room");
  }
  void sync() { ensure(::fdatasync(fd_) == 0, "the disk takes what was written"); }

 private:
  const std::string path_;
  int fd_;
};

// Writes and syncs one record after the other until `ended`; microseconds each.
void keep_log(ScratchFile& log, const std::atomic<bool>& ended, std::vector<double>& took) {
  const std::string record(kRecordBytes, 'r');
  for (size_t at = 0; !ended; at = (at + record.size()) % kLogBytes) {
    const auto began = Clock::now();
    log.write(record.data(), record.size(), at);
    log.sync();
    took.push_back(since(began) * 1e6);
  }
}

// The syncs of the log while one checkpoint is written; how long that took is added to `seconds`.
void checkpoint(ScratchFile& table, ScratchFile& log, const Settings& settings, Prng& prng, bool in_pieces,
                std::vector<double>& took, double& seconds) {
  std::vector<size_t> pages;
  for (uint64_t i = 0; i < settings.pages; ++i) pages.push_back(prng.below(kTablePages));
  std::sort(pages.begin(), pages.end());
  const std::string page(kPageBytes, 'p');
  std::atomic<bool> ended{false};
  std::thread beside([&] { keep_log(log, ended, took); });
  const auto began = Clock::now();
  for (const size_t number : pages) table.write(page.data(), page.size(), number * kPageBytes);
  {
    std::optional<storage::SyncInPieces> pieces;
    if (in_pieces) pieces.emplace();
    table.sync();
  }
  seconds += since(began);
  ended = true;
  beside.join();
}

double percentile(std::vector<double>& values, double part) {
  const auto at = values.begin() + static_cast<ptrdiff_t>(part * static_cast<double>(values.size() - 1));
  std::nth_element(values.begin(), at, values.end());
  return *at;
}

void measure(const Settings& settings) {
  ScratchFile table(settings.directory + "/sync-bench-table", kTablePages * kPageBytes);
  ScratchFile log(settings.directory + "/sync-bench-log", kLogBytes);
  Prng prng(1);
  std::vector<double> pieces, whole;
  Pair seconds;
  for (uint64_t round = 0; round < settings.rounds; ++round) {
    checkpoint(table, log, settings, prng, true, pieces, seconds.ours);
    checkpoint(table, log, settings, prng, false, whole, seconds.reference);
  }
  Report report(settings.json);
  const auto rounds = static_cast<double>(settings.rounds);
  report.pair("a checkpoint", "ms", {seconds.ours / rounds * 1e3, seconds.reference / rounds * 1e3});
  const auto done = [&](std::vector<double>& took, double in) {
    return static_cast<double>(took.size()) / in;
  };
  report.pair("syncs of the log beside it", "a second",
              {done(pieces, seconds.ours), done(whole, seconds.reference)});
  for (const auto& [name, part] : {std::pair{"p50", 0.5}, {"p90", 0.9}, {"p99", 0.99}, {"longest", 1.0}})
    report.pair(std::string("a sync of the log beside it, ") + name, "us",
                {percentile(pieces, part), percentile(whole, part)});
}

}  // namespace

int main(int argc, char** argv) {
  CommandLine app("The log's syncs while a checkpoint goes to the same disk");
  Settings settings;
  app.add("--dir", settings.directory, "on the disk that is to be measured");
  app.add("--rounds", settings.rounds).within(1, 1000);
  app.add("--pages", settings.pages, "of a checkpoint").within(1, 1'000'000);
  app.add("--json", settings.json);
  if (const auto status = app.parse(argc, argv)) return *status;
  measure(settings);
}
