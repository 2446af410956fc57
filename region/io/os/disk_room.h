#pragma once
// How much room a directory's file system has. Looks every few seconds on a thread of its own: a file system
// that hangs answers that question, too, when it likes.

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <mutex>
#include <string>
#include <thread>

#include "region/node/engine.h"

namespace atolldb::region {

class DiskRoom {
 public:
  explicit DiskRoom(std::string directory);
  ~DiskRoom();
  DiskRoom(const DiskRoom&) = delete;
  DiskRoom& operator=(const DiskRoom&) = delete;

  node::DiskSpace space() const { return {bytes_, free_bytes_}; }

 private:
  void look();
  void run();

  const std::string directory_;
  std::atomic<uint64_t> bytes_{0}, free_bytes_{0};
  std::mutex mutex_;
  std::condition_variable changed_;
  bool stopping_ = false;
  std::thread thread_;
};

}  // namespace atolldb::region
