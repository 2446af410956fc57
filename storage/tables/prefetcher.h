#pragma once
// Keeps page faults off the event loop while the data does not fit into memory (docs/internals/storage.md,
// "More data than memory"). Threads touch the pages of a key's rows first, and the request waits meanwhile.
// The prefetcher is only an optimization: if it errs, the event loop reads the pages itself.
//
// Owned by DiskStore. All public functions are called by the event loop.

#include <array>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <unordered_set>
#include <vector>

#include "crdt/base/bytes.h"
#include "crdt/base/time.h"
#include "storage/interface/store.h"

namespace atolldb::storage {

// The major page faults of the calling thread since it began.
uint64_t major_faults_of_thread();

class Prefetcher {
 public:
  // The threads call `touch` to read the rows that begin with its argument, and `notify` to wake the loop.
  // While most keys are in memory, the loop first calls `probe`, which returns true if a key needs no fetch.
  Prefetcher(std::function<void(BytesView, Detail)> touch, std::function<void()> notify,
             std::function<bool(BytesView, Detail)> probe)
      : touch_(std::move(touch)), notify_(std::move(notify)), probe_(std::move(probe)) {}
  ~Prefetcher();
  Prefetcher(const Prefetcher&) = delete;
  Prefetcher& operator=(const Prefetcher&) = delete;

  // Switches prefetching on while faults are frequent. `loop_faults` counts since the loop began.
  void note_faults(Instant now, uint64_t loop_faults);
  // Returns true if the rows that begin with `head` are being fetched. The caller then asks again after
  // take_finished() has returned true.
  bool fetch(BytesView head, Detail detail = Detail::rows);
  // Hands the keys of this iteration of the loop to the threads.
  void submit();
  bool take_finished();
  uint64_t fetches() const { return fetches_; }

 private:
  // A key that was fetched or used lately. Its pages are presumed to be in memory.
  struct Recent {
    uint32_t tag = 0;
    uint32_t second = 0;  // of its last use; 0: the slot is free
  };
  using Bucket = std::array<Recent, 4>;
  struct Fetch {
    Bytes head;
    Detail detail;
    uint64_t hash;
  };

  void start_threads();
  void work();
  bool refresh(uint64_t hash);
  void remember(uint64_t hash);

  const std::function<void(BytesView, Detail)> touch_;
  const std::function<void()> notify_;
  const std::function<bool(BytesView, Detail)> probe_;

  bool is_on_ = false, probes_ = false;
  Instant no_probes_until_{INT64_MIN / 2};
  uint64_t loop_faults_before_period_ = 0, probe_hits_in_period_ = 0;
  uint32_t second_ = 0;
  Instant on_until_{INT64_MIN / 2}, period_began_{INT64_MIN / 2};
  uint64_t faults_before_period_ = 0, requests_in_period_ = 0, fetches_ = 0;
  uint64_t fetches_before_period_ = 0, fetches_per_fault_ = 1;
  std::vector<Bucket> recent_;
  std::vector<Fetch> unsubmitted_;
  std::unordered_set<uint64_t> under_way_;

  std::atomic<uint64_t> thread_faults_{0};
  std::mutex mutex_;  // guards the four members below
  std::deque<Fetch> waiting_;
  std::vector<uint64_t> finished_;
  bool stopping_ = false, has_notified_ = false;
  std::condition_variable has_work_;
  std::vector<std::thread> threads_;
};

}  // namespace atolldb::storage
