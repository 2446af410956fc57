#pragma once
// These helpers serve all threads that read from the disk for another thread.

#include <cstddef>
#include <cstdint>
#include <functional>

namespace atolldb::storage {

// A solid-state disk serves this many reads at once without slowing down.
inline constexpr size_t kFetchThreads = 8;

struct DiskReads {
  uint64_t faults = 0;  // major page faults
  uint64_t pages = 0;   // of 4 KiB, however they were requested
  friend bool operator==(const DiskReads&, const DiskReads&) = default;
};
// Returns what the calling thread has read since it began.
DiskReads disk_reads_of_thread();

// Calls `read` with each number below `count`, on the calling thread and on further threads that end with the
// call. Returns the page faults of the further threads.
uint64_t read_in_parallel(size_t count, const std::function<void(size_t)>& read);

}  // namespace atolldb::storage
