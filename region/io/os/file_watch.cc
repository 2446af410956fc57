#include "region/io/os/file_watch.h"

#include <pthread.h>
#include <sys/stat.h>

#include <chrono>
#include <utility>

namespace atolldb::region {

namespace {
constexpr auto kLookAtFileEvery = std::chrono::milliseconds(500);
constexpr int kSameLooks = 2;
constexpr int kChangedLooks = 6;  // by then a file that changes all the time is read as it is
}  // namespace

FileWatch::FileWatch(std::vector<std::string> paths) : paths_(std::move(paths)), read_(look()) {}

FileWatch::~FileWatch() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  stop_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void FileWatch::start(const char* name, std::function<void(bool)> on_look) {
  on_look_ = std::move(on_look);
  thread_ = std::thread([this, name] {
    pthread_setname_np(pthread_self(), name);
    run();
  });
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

void FileWatch::run() {
  std::vector<Look> before = read_;
  int same = 0, changed = 0;
  std::unique_lock lock(mutex_);
  while (!stop_.wait_for(lock, kLookAtFileEvery, [this] { return stopping_; })) {
    lock.unlock();
    std::vector<Look> now = look();
    same = now == before ? same + 1 : 0;
    changed = now != read_ ? changed + 1 : 0;
    if (now != read_ && (same >= kSameLooks || changed >= kChangedLooks)) {
      changed = 0;
      read_ = now;
      on_look_(true);
    } else if (now == read_) {
      on_look_(false);
    }
    before = std::move(now);
    lock.lock();
  }
}

}  // namespace atolldb::region
