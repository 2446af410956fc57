#pragma once
// The table in LMDB (docs/internals/formats/lmdb.md). With lmdb_checkpoint.h the only corner that knows LMDB.

#include <memory>
#include <string>

#include "storage/files/disk_faults.h"
#include "storage/tables/side_policy.h"
#include "storage/tables/table.h"

namespace atolldb::storage {

class LmdbCompactor;
class StepFetch;

class LmdbTable final : public Table {
 public:
  struct Options {
    uint64_t map_bytes = 0;              // address space to begin with; 0 = as much as is sensible
    size_t runs_bytes = 8u << 20;        // rows in memory before they go into the tree, and as many meanwhile
    const DiskFaults* faults = nullptr;  // tests only
    bool defers_reserve = false;         // See DiskStoreOptions.
    SidePolicy sides = {};
    // Older versions would leave summaries outdated, so summaries also wait for `sides.is_allowed`.
    Summarizer summarize = nullptr;
  };
  // Opens or creates the environment in an existing directory. Syncs it: what an earlier process had written
  // and not synced counts from now on.
  static Result<std::unique_ptr<LmdbTable>> open(const std::string& directory, const Options& options);
  ~LmdbTable() override;

  std::span<const Memtable* const> above() override;
  Found get(Part part, BytesView key, Bytes& value) override;
  BytesView view_chunk(BytesView key, size_t& offset) override;
  void end_read() override;
  LogPosition checkpoint() const override;
  Status remap() override;  // doubles the map, or switches to the file that a compaction has written
  uint64_t used_bytes() const override;
  uint64_t above_bytes() const override;
  std::vector<Batch::Range> rows_damaged() const override;
  std::optional<Error> failed() const override;
  std::unique_ptr<Cursor> cursor(Part part, BytesView key_head) override;
  void recycle(Part part, std::unique_ptr<Cursor> cursor) override;
  // Returns true if the key's first rows are known to be in memory (lmdb_touch.h).
  bool is_in_memory(BytesView head, Detail detail);
  // Brings the pages into memory that a read of the key's first rows needs. Any thread may call this.
  void touch(BytesView key_head, Detail detail);
  // Returns the reads that bring the step into memory. They must end before the table does.
  std::unique_ptr<StepFetch> plan_fetch(ScanStep&& step);
  // Takes space behind the file's end, which is LMDB's as the file grows.
  bool reserve(uint64_t largest) override;
  Written write(const MemtablePair& changes, LogPosition position, std::optional<Error>& error) override;
  bool wants_merge() const override;
  bool is_full() const override;
  bool is_merge_behind() const override;
  Written merge(std::optional<Error>& error) override;

  // -- any thread
  size_t side_trees() const;
  // Merges the rows of the first `writes` calls of write() into the tree, without waiting for further runs.
  void merge_soon(uint64_t writes);
  // The compactor's steps run within merge(). Its copy begins when merge_soon() is fulfilled.
  LmdbCompactor& compactor();
  uint64_t reclaimable_bytes() const;  // as of the last reserve()
  bool has_many_large_values() const;  // as of the last reserve()

 private:
  struct Impl;
  explicit LmdbTable(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace atolldb::storage
