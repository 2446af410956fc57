#pragma once
// The log-first store of the daemon: files, LMDB, and a thread for each worker.

#include <array>
#include <memory>
#include <string>

#include "crdt/base/ids.h"
#include "storage/files/directory.h"
#include "storage/files/disk_faults.h"
#include "storage/files/worker_thread.h"
#include "storage/logged_store.h"
#include "storage/tables/prefetcher.h"
#include "storage/tables/scan_prefetcher.h"
#include "storage/tables/side_policy.h"

namespace atolldb::storage {

class LmdbTable;

struct DiskStoreOptions : LoggedStoreOptions {
  std::string directory;
  std::string cluster;  // digest of what the cluster is, printable and without spaces; kept in the directory
  NodeNumber node{};
  uint64_t map_bytes = 0;              // address space of LMDB to begin with; 0 = as much as is sensible
  const DiskFaults* faults = nullptr;  // tests only
  // A nearly empty store then allocates no reserve, so deletes may fail if other programs fill the disk.
  bool defers_reserve = false;
  SidePolicy sides = {};  // The store derives `is_allowed` from the directory's format.
  Summarizer summarize = nullptr;
};

class DiskStore final : public LoggedStore {
 public:
  // Opens the directory, or makes it where it is absent or empty. Errc::refused: it belongs to another node
  // or cluster, or another process has it open. Errc::version: its format is newer. Errc::corrupt, Errc::io.
  static Result<std::unique_ptr<DiskStore>> open(const DiskStoreOptions& options);
  // Writes what was committed, if there is room, and stops the threads. A running checkpoint is given up.
  ~DiskStore() override;

  Status recover(const RecordVisitor& old, const RecordVisitor& apply, LogRange known = {}) override;
  bool prefetch(BytesView key_head, Detail detail) const override;
  bool read_ahead(ScanStep&& step) const override;
  bool read_log_ahead(std::span<const LogPosition> records) const override;
  void flush() override;
  bool syncs_quickly() const override;
  void sync() override;
  Events poll() override;
  int event_fd() const override { return bell_; }
  Usage usage() const override;
  Status begin_compaction() override;
  void cancel_compaction() override;
  Compaction compaction() const override;

 private:
  DiskStore(const DiskStoreOptions& options, Directory&& directory, Parts&& parts, LmdbTable& table,
            int bell);
  void wake(Job job) override;
  void notify() override;
  void end_turn();
  void merge_erasures(Instant now);
  WorkerThread& thread(Job job) const { return *threads_[static_cast<size_t>(job)]; }

  Directory directory_;
  LmdbTable& lmdb_;
  const int bell_;  // an eventfd: what the threads wake the protocol thread with
  std::array<std::unique_ptr<WorkerThread>, std::size(kJobs)> threads_;
  std::unique_ptr<Prefetcher> prefetcher_;
  std::unique_ptr<ScanPrefetcher> scans_;
  uint32_t turns_ = 0;
  bool has_large_values_ = false;
  std::optional<Instant> erasures_merged_at_;
};

}  // namespace atolldb::storage
