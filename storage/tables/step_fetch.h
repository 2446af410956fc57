#pragma once
// The reads that bring one step of a scan into memory (scan_prefetcher.h). Errors are left for the scan's own
// reads to find.

#include <span>

#include "storage/interface/store.h"
#include "storage/tables/fetch_threads.h"

namespace atolldb::storage {

class StepFetch {
 public:
  virtual ~StepFetch() = default;
  // Returns how many threads the step can keep busy.
  virtual size_t parts() const { return 1; }
  // Several threads call this at once. Each reads parts until none is left.
  virtual void read_parts() {}
  // One thread calls this afterwards. When it returns, the whole step is in memory.
  virtual void finish() = 0;
};

// A step keeps its id unless its size doubles, so a scan whose step grows while it waits does not wait for
// ever. The id is the same on every platform.
uint64_t id_of_step(const ScanStep& step);
// Requires: there is a record.
uint64_t id_of_step(std::span<const LogPosition> records);

}  // namespace atolldb::storage
