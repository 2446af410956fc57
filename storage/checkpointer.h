#pragma once
// Writes frozen memtables to the table, one at a time, and merges earlier checkpoints in between.

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>

#include "storage/files/worker.h"
#include "storage/log/log_writer.h"
#include "storage/tables/table.h"

namespace atolldb::storage {

class Checkpointer final : public Worker {
 public:
  struct Hooks {
    std::function<void()> wake;         // wakes the worker
    std::function<void()> notify;       // called by the worker when poll(), has_room() or failed() changes
    std::function<void()> lacks_space;  // called by the worker whenever a write or the reserve finds no space
  };
  // `log` and `table` must outlive this object. `largest`, a full memtable's size, sizes the disk reserve.
  Checkpointer(const LogWriter& log, Table& table, uint64_t largest, Hooks hooks);

  // -- the protocol thread
  // Every change whose record lies below `position` is in `frozen` or was checkpointed earlier.
  void freeze(std::shared_ptr<MemtablePair> frozen, std::vector<DeferredMeta>&& deferred,
              LogPosition position);
  // Remaps the table if the worker needs that. Returns whether a checkpoint has ended since the last call.
  bool poll();

  // -- any thread
  // Returns false if the running checkpoint found the disk full. The checkpoint is retried every 200 ms.
  bool has_room() const;
  // Returns false if the disk is too full to reserve space for pending memtables. The reserve is checked
  // after every checkpoint, and every 200 ms while it is missing.
  bool has_reserve() const;
  // Returns the number of merge steps since the merge has fallen behind the writes, or 0 if it keeps up.
  uint64_t steps_behind() const { return steps_behind_; }
  // Returns the number of merge steps for which the frozen memtable has waited, or 0 if it does not wait.
  uint64_t steps_waited() const { return steps_waited_; }
  std::optional<Error> failed() const;
  void handle_synced();  // the log is synced further than before
  void stop() override;  // This gives up a checkpoint that is not being written yet.

  // -- the worker. A task (`Piece`) is one checkpoint, one merge step, or a check of the reserve.
  bool begin(Instant now) override;
  void complete(Instant now) override;
  Instant wake_at() const override;
  bool ended() const override;

 private:
  enum class Piece : unsigned char { look, checkpoint, merge };
  Table::Written write(std::optional<Error>& error);
  const LogWriter& log_;
  Table& table_;
  const uint64_t largest_;
  const Hooks hooks_;

  Piece piece_ = Piece::look;  // the task that begin() started; only the worker uses this

  mutable std::mutex mutex_;
  std::shared_ptr<MemtablePair> frozen_;
  std::vector<DeferredMeta> deferred_;
  LogPosition position_;
  Instant retry_at_{INT64_MIN}, reserve_at_{INT64_MIN};
  bool waits_for_log_ = false, needs_remap_ = false, done_ = false, full_ = false, stopped_ = false;
  bool reserved_;
  std::optional<Error> failed_;
  std::atomic<uint64_t> steps_behind_{0}, steps_waited_{0};
  std::atomic<bool> broken_{false};  // lets every write check for failed_ without the lock
};

}  // namespace atolldb::storage
