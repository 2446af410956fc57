#pragma once
// Keeps LMDB's map in place while threads read it. The event loop takes the lock exclusively to move the map.
// Unlike with std::shared_mutex, new readers then wait, so overlapping reads cannot hold the loop up for
// long.

#include <mutex>
#include <shared_mutex>

namespace atolldb::storage {

class MapLock {
 public:
  void lock() {
    const std::lock_guard entry(entry_);
    map_.lock();
  }
  void unlock() { map_.unlock(); }
  void lock_shared() {
    const std::lock_guard entry(entry_);
    map_.lock_shared();
  }
  void unlock_shared() { map_.unlock_shared(); }

 private:
  std::mutex entry_;
  std::shared_mutex map_;
};

}  // namespace atolldb::storage
