#pragma once
// Keeps the disk reads of all scans off the event loop (docs/internals/storage.md, "Scans"). A scan asks
// before each step, and waits while threads read that step. These threads are not those of the Prefetcher, so
// no key of a client queues behind a step.
//
// Invariant: a step that was told to wait keeps its slot until it is asked for again after its fetch, or for
// half a minute. No other step can therefore make it wait twice. A step that finds no slot does not wait.
//
// Owned by DiskStore. All public functions are called by the event loop.

#include <array>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <thread>
#include <vector>

#include "crdt/base/time.h"
#include "storage/tables/step_fetch.h"

namespace atolldb::storage {

class ScanPrefetcher {
 public:
  // The log can be in memory while the table is not, and the other way round.
  enum class Source : unsigned char { table, log };
  using MakeFetch = std::function<std::unique_ptr<StepFetch>()>;

  // The threads call `notify` to wake the loop. The loop and the threads call `reads` for their own figures.
  explicit ScanPrefetcher(std::function<void()> notify, DiskReads (*reads)() = disk_reads_of_thread)
      : notify_(std::move(notify)), reads_(reads) {}
  ~ScanPrefetcher();
  ScanPrefetcher(const ScanPrefetcher&) = delete;
  ScanPrefetcher& operator=(const ScanPrefetcher&) = delete;

  // Returns whether steps need a fetch. They do as soon as the loop has read this source from the disk.
  bool check_cold(Source source);
  // Returns true while the step with this id is being fetched. `make` is called for a new step, and returns
  // null if there is nothing to read. Requires: check_cold() has returned true.
  bool fetch(Source source, uint64_t id, Instant now, const MakeFetch& make);
  // Returns whether any step has been fetched since the last call.
  bool take_finished(Instant now);
  bool is_idle() const { return under_way_ == 0; }

 private:
  struct Slot {
    enum class State : unsigned char { used, fetching, fetched };
    uint64_t id = 0;
    Instant until{INT64_MIN};  // The slot is free from this time on.
    State state = State::used;
  };
  using Bucket = std::array<Slot, 4>;
  struct Temperature {
    bool is_cold = false;
    DiskReads of_loop;         // at the last check
    uint32_t quiet_steps = 0;  // consecutive steps that have read nothing from the disk
    Instant quiet_since;
  };
  struct Step {
    std::unique_ptr<StepFetch> fetch;
    Slot* slot = nullptr;
    Source source = Source::table;
    std::atomic<size_t> threads_left{0};
    std::atomic<bool> has_read{false};
  };

  bool start_threads();
  void submit(Source source, Slot& slot, std::unique_ptr<StepFetch> fetch);
  void note_step(Temperature& temperature, bool has_read, Instant now);
  void work();
  bool take_part(Step& step) const;

  const std::function<void()> notify_;
  DiskReads (*const reads_)();
  std::array<Temperature, 2> temperatures_;
  std::vector<Bucket> buckets_;
  size_t under_way_ = 0;

  std::mutex mutex_;                           // guards the three members below
  std::deque<std::shared_ptr<Step>> waiting_;  // A step is here once for each thread that it wants.
  std::vector<std::shared_ptr<Step>> finished_;
  bool stopping_ = false;
  std::condition_variable has_work_;
  std::vector<std::thread> threads_;
};

}  // namespace atolldb::storage
