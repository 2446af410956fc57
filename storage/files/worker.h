#pragma once
// A Worker does a store's background work in small tasks, and its caller decides when each task runs. The
// daemon gives each worker a thread (worker_thread.h). The simulator uses events in virtual time
// (tests/storage/virtual_store.h).

#include "crdt/base/time.h"

namespace atolldb::storage {

// Names the store's workers. Each worker does one task at a time, and tasks of different workers may overlap.
enum class Job : unsigned char {
  log,         // writes and syncs the committed log records
  segments,    // creates and recycles the log's segment files
  checkpoint,  // writes an immutable memtable into the table on disk
};
inline constexpr Job kJobs[] = {Job::log, Job::segments, Job::checkpoint};

class Worker {
 public:
  virtual ~Worker() = default;
  // Starts the next task, and does the part that need not wait for the disk. Returns false if there is
  // nothing to do until the store changes or wake_at() is reached.
  virtual bool begin(Instant now) = 0;
  // Finishes the task that begin() started: syncs its writes and reports them as durable. A crash between
  // begin() and complete() may leave any part of those writes on disk.
  virtual void complete(Instant now) = 0;
  // Returns when to call begin() again even if nothing changes, for example to retry on a full disk.
  virtual Instant wake_at() const = 0;
  // Returns whether the worker has stopped or failed, and will never work again.
  virtual bool ended() const = 0;
  // Lets the worker end once it has done what it can without waiting. Another thread may call this.
  virtual void stop() = 0;
};

}  // namespace atolldb::storage
