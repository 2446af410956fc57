#pragma once
// Brings the pages of one step of a scan into memory (docs/internals/storage.md, "Scans"). A B-tree reveals
// its next leaf only to a reader that waits for it, so threads first read slices of the step's hashes side by
// side. The slices rest on an estimate. A last pass therefore follows the scan's own path.

#include <array>
#include <atomic>
#include <memory>

#include "storage/tables/lmdb_sides.h"
#include "storage/tables/map_lock.h"
#include "storage/tables/step_fetch.h"

namespace atolldb::storage {

// Remembers how far apart the hashes of each partition's rows are. Any thread may use it.
class RowDensities {
 public:
  // Returns the span of hashes that the step is expected to cover, or 0 if nothing is known yet.
  uint64_t span_of(uint16_t partition, const ScanStep& step) const;
  void note(uint16_t partition, uint64_t span, size_t rows, size_t bytes);

 private:
  struct Density {
    std::atomic<float> span_of_row{0}, span_of_byte{0};
  };
  std::array<Density, 1024> of_partitions_;
  Density latest_;  // This stands in for the partitions that have had no step yet.
};

// Everything here outlives the fetches. A thread shares `mapped` while it uses `env`.
struct LmdbScanSource {
  MDB_env* const& env;
  MapLock& mapped;
  const LmdbTables& tables;
  RowDensities& densities;
};

// `sides` may be null. A step whose `bytes` is 0 only lists keys: `rows` then counts keys, of which
// it reads the first rows, and summaries in place of large values.
std::unique_ptr<StepFetch> fetch_from_lmdb(const LmdbScanSource& source,
                                           std::shared_ptr<const SideFilters> sides, ScanStep&& step);

}  // namespace atolldb::storage
