#pragma once
// Combines the write-ahead log, memtables, checkpoints and recovery on any disk (docs/internals/storage.md).
// The store owns no thread. Three workers do the slow work in tasks, which a subclass schedules: DiskStore
// gives each worker a thread over files and LMDB, and VirtualStore runs them in the simulator's virtual time.

#include <array>
#include <atomic>
#include <memory>
#include <span>
#include <string>
#include <vector>

#include "storage/files/file_system.h"
#include "storage/files/worker.h"
#include "storage/interface/store.h"
#include "storage/interface/write_throttle.h"
#include "storage/tables/row_cache.h"
#include "storage/tables/table.h"

namespace atolldb::storage {

class Checkpointer;
class LogBudget;
class LogWriter;
class SegmentPool;
struct Gap;
struct RecoveredLog;

enum class Durability : unsigned char {
  strict,    // durable means synced
  periodic,  // durable means written; synced every tenth of a second
};

struct LoggedStoreOptions {
  Durability durability = Durability::strict;
  size_t memtable_bytes = 8u << 20;            // the limit for each of the two memtables
  uint64_t log_segment_bytes = 16u << 20;      // at least 64 KiB; a larger record gets a larger file
  uint64_t log_bytes_max = uint64_t{1} << 30;  // kept for streams; what is not checkpointed is kept anyway
  bool log_follows_disk = false;  // The limit is a fifth of the disk, if that exceeds `log_bytes_max`.
  // Each checkpoint becomes due at a slightly different size. The replicas of a partition get the same
  // writes, and would otherwise all be slow at the same moment.
  bool staggers_checkpoints = false;
};

class LoggedStore : public Store {
 public:
  ~LoggedStore() override;

  Status recover(const RecordVisitor& old, const RecordVisitor& apply, LogRange known = {}) override;
  Result<std::vector<LogPosition>> commit(Batch&& batch) override;
  Found get(BytesView row_key, Bytes& value) override;
  using Store::walk, Store::walk_meta;
  bool walk(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps) override;
  bool walk_back(BytesView from, BytesView to, const RowVisitor& visit) override;
  bool skim(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps, Detail detail,
            RowKeyTest is_unneeded) override;
  BytesView view_chunk(BytesView row_key, size_t& offset) override;
  Found get_meta(BytesView key, Bytes& value) override;
  bool walk_meta(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps) override;
  bool log_damaged() const override { return damaged_; }
  std::vector<Batch::Range> rows_damaged() const override { return rows_damaged_; }
  Result<Bytes> read_log(LogPosition at) override;
  LogPosition log_begin() const override;
  LogPosition log_end() const override;
  uint64_t log_segment_bytes() const override { return options_.log_segment_bytes; }
  void release_log(LogPosition keep_from) override;
  void hold_log(std::optional<LogPosition> from) override;
  void want_checkpoint() override { request_checkpoint(); }
  bool wants_checkpoint() const override;
  bool begin_checkpoint(std::vector<Batch::Change>&& meta,
                        std::vector<DeferredMeta>&& deferred = {}) override;
  Room room() const override;
  bool throttles() const override { return is_merge_slow_ && is_portion_used(); }
  Pressure pressure() const override;
  bool secure_space(size_t record_bytes, IfNoSpace otherwise) override;
  bool disk_full(Room wanted = Room::plenty) const override;
  void flush() override;
  void request_sync(LogPosition end) override;
  Events poll() override;
  int event_fd() const override { return -1; }
  Usage usage() const override;
  uint64_t passed() const { return passed_; }  // as in usage(), which takes locks

 protected:
  struct Parts {
    std::unique_ptr<FileSystem> files;
    std::string log_directory;
    std::unique_ptr<Table> table;
    uint64_t incarnation = 0;  // a random id of this process, which no other process has used
  };
  LoggedStore(const LoggedStoreOptions& options, Parts&& parts);

  // The workers exist only after recover().
  bool recovered() const { return log_ != nullptr; }
  Worker& worker(Job job);
  // Returns whether the log has new records. The caller must then wake the log's worker, or do its work.
  bool take_news();
  // Returns whether the caller should sync the log itself, because there are many writers and few bytes.
  bool is_worth_a_sync() const;
  // Makes a checkpoint due, and returns how many checkpoints this process will have written with that one.
  uint64_t request_checkpoint() { return requested_checkpoint_ = checkpoints_ + (frozen_ ? 2 : 1); }
  std::optional<LogPlace> locate_log(LogPosition at) const;
  // Returns whether rows were erased since the last call.
  bool take_erasures() { return std::exchange(has_erased_, false); }

 private:
  // Any thread calls wake() when a worker may have a task, and notify() when poll() has events.
  virtual void wake(Job job) = 0;
  virtual void notify() = 0;

  void start(RecoveredLog&& found);
  std::optional<Error> failed() const;
  // Asks the workers only if one of them has had news since the last call, because every write calls this.
  bool has_failed() const;
  void report_news();
  void report_lack_of_space();
  // Memtables above a part of the table, the newest first.
  using Above = std::array<const Memtable*, 4>;
  std::span<const Memtable* const> above(Table::Part part, Above& all) const;
  Found find(BytesView key, Bytes& value, Table::Part part);
  bool walk(BytesView from, BytesView to, const RowVisitor& visit, Steps* steps, Table::Part part,
            Detail detail = Detail::rows, RowKeyTest is_unneeded = nullptr);
  void close(const Gap& gap, Table::Part part);
  void drop_log();
  void make_way_for_data();
  bool has_data_reserve() const;
  LogBudget log_budget() const;
  bool may_be_damaged(BytesView from, BytesView to) const;
  bool filled(size_t part, size_t parts) const;
  bool is_portion_used() const;
  void plan_checkpoint();
  uint64_t written_rows() const { return frozen_rows_ + active_.rows.size(); }
  bool log_nearly_full(uint64_t parts) const;  // whether less than 1/parts of a segment is free

  const LoggedStoreOptions options_;
  const std::unique_ptr<FileSystem> files_;
  const std::string log_directory_;
  const uint64_t incarnation_;
  const std::unique_ptr<Table> table_;

  MemtablePair active_;
  RowCache cache_;
  size_t walks_ = 0;  // the number of running walks; a visitor may begin a nested walk
  // Bytes of `active_` that its limit does not count: those that a start has replayed, which may have filled
  // both memtables, and those of batches that continue an update.
  size_t excess_bytes_ = 0;
  size_t checkpoint_due_bytes_ = 0;        // the size of `active_` that triggers a checkpoint
  uint64_t checkpoint_due_log_bytes_ = 0;  // the growth of the log that triggers a checkpoint
  uint64_t frozen_rows_ = 0;               // the rows of all earlier memtables
  // A merge costs time for each row, so rows are throttled as soon as the merge is behind. Bytes are
  // throttled only while a checkpoint waits for the merge, because the memtable could then fill.
  // The log is throttled with them, because a guarded write enters the memtable only at its commit.
  WriteThrottle row_throttle_, byte_throttle_, log_throttle_;
  uint64_t steps_waited_ = 0;
  bool is_merge_slow_ = false;
  std::shared_ptr<MemtablePair> frozen_;
  mutable uint64_t log_space_until_ = 0;  // the position up to which there is space, as far as is known
  LogPosition frozen_at_, checkpoint_, released_, durable_;
  std::optional<LogPosition> held_;
  // Until the first hold_log(), this is the end of the recovered log. That log is held until the records
  // behind it exceed the limit on their own.
  std::optional<LogPosition> recovered_end_;
  std::atomic<bool> is_log_long_{false};
  std::atomic<bool> has_data_lacked_space_{false};  // since the log has last made way
  bool disk_full_ = false;                          // as of the last poll()
  mutable std::atomic<bool> may_have_failed_{true};
  bool damaged_ = false;
  std::vector<Batch::Range> rows_damaged_;
  uint64_t records_ = 0, checkpoints_ = 0, passed_ = 0;
  uint64_t told_records_ = 0, told_before_ = 0;  // records_ at the last two notifications of the log's worker
  bool many_write_ = false;
  uint64_t requested_checkpoint_ = 0;
  bool has_erased_ = true;  // An earlier process may have left erasures in the runs.

  // Each worker uses the workers that are declared before it.
  std::unique_ptr<SegmentPool> pool_;
  std::unique_ptr<LogWriter> log_;
  std::unique_ptr<Checkpointer> checkpointer_;
};

}  // namespace atolldb::storage
