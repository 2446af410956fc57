#include "storage/tables/fetch_threads.h"

#include <sys/resource.h>

#include <algorithm>
#include <atomic>
#include <system_error>
#include <thread>
#include <vector>

namespace atolldb::storage {

DiskReads disk_reads_of_thread() {
  constexpr uint64_t kSectorsOfPage = 8;
  rusage usage{};
  ::getrusage(RUSAGE_THREAD, &usage);
  return {static_cast<uint64_t>(usage.ru_majflt), static_cast<uint64_t>(usage.ru_inblock) / kSectorsOfPage};
}

uint64_t read_in_parallel(size_t count, const std::function<void(size_t)>& read) {
  std::atomic<size_t> next{0};
  std::atomic<uint64_t> faults{0};
  const auto read_rest = [&] {
    for (size_t number = next++; number < count; number = next++) read(number);
  };
  std::vector<std::thread> threads;
  try {
    while (threads.size() + 1 < std::min(count, kFetchThreads))
      threads.emplace_back([&] {
        read_rest();
        faults += disk_reads_of_thread().faults;
      });
  } catch (const std::system_error&) {
    read_rest();  // The system has no more threads to give.
  }
  read_rest();
  for (std::thread& thread : threads) thread.join();
  return faults;
}

}  // namespace atolldb::storage
