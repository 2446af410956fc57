#pragma once
// Measures the free space of a directory's file system every few seconds. The measurement has its own thread,
// because it blocks if the file system hangs.

#include <atomic>
#include <cstdint>
#include <string>
#include <thread>

#include "region/node/engine.h"

namespace atolldb::region {

class DiskRoom {
 public:
  explicit DiskRoom(std::string directory);

  node::DiskSpace space() const { return {bytes_, free_bytes_}; }

 private:
  void look();

  const std::string directory_;
  std::atomic<uint64_t> bytes_{0}, free_bytes_{0};
  std::jthread thread_;
};

}  // namespace atolldb::region
