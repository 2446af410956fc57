#include "region/io/os/file_watch.h"

#include <sys/stat.h>

#include <utility>

#include "region/io/os/periodic_thread.h"

namespace atolldb::region {

namespace {
constexpr Duration kLookAtFileEvery = Duration::millis(500);
constexpr int kSameLooks = 2;
constexpr int kChangedLooks = 6;  // A file that keeps changing is read after this many checks.
}  // namespace

FileWatch::FileWatch(std::vector<std::string> paths) : paths_(std::move(paths)), read_(look()) {}

void FileWatch::start(const char* name, std::function<void(bool)> on_look) {
  on_look_ = std::move(on_look);
  thread_ = start_periodic_thread(name, kLookAtFileEvery, [this] { poll(); });
}

std::vector<FileWatch::Look> FileWatch::look() const {
  std::vector<Look> out;
  for (const std::string& path : paths_) {
    struct stat info {};
    Look& one = out.emplace_back();
    if (::stat(path.c_str(), &info) == 0)
      one = {info.st_ino, static_cast<uint64_t>(info.st_size),
             int64_t{info.st_ctim.tv_sec} * 1'000'000'000 + info.st_ctim.tv_nsec};
  }
  return out;
}

void FileWatch::poll() {
  std::vector<Look> now = look();
  same_looks_ = now == previous_ ? same_looks_ + 1 : 0;
  changed_looks_ = now != read_ ? changed_looks_ + 1 : 0;
  if (now == read_) {
    on_look_(false);
  } else if (same_looks_ >= kSameLooks || changed_looks_ >= kChangedLooks) {
    changed_looks_ = 0;
    read_ = now;
    on_look_(true);
  }
  previous_ = std::move(now);
}

}  // namespace atolldb::region
