#include "region/io/os/disk_room.h"

#include <pthread.h>
#include <sys/statvfs.h>

#include <chrono>
#include <utility>

namespace atolldb::region {
namespace {

constexpr std::chrono::seconds kEvery{5};

}  // namespace

DiskRoom::DiskRoom(std::string directory) : directory_(std::move(directory)) {
  look();
  thread_ = std::thread([this] { run(); });
  pthread_setname_np(thread_.native_handle(), "disk room");
}

DiskRoom::~DiskRoom() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_one();
  thread_.join();
}

void DiskRoom::look() {
  struct statvfs info {};
  if (::statvfs(directory_.c_str(), &info) != 0) return;
  free_bytes_ = uint64_t{info.f_bavail} * info.f_frsize;
  bytes_ = uint64_t{info.f_blocks} * info.f_frsize;
}

void DiskRoom::run() {
  std::unique_lock lock(mutex_);
  while (!changed_.wait_for(lock, kEvery, [this] { return stopping_; })) {
    lock.unlock();
    look();
    lock.lock();
  }
}

}  // namespace atolldb::region
