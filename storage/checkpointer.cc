#include "storage/checkpointer.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::storage {
Checkpointer::Checkpointer(const LogWriter& log, Table& table, uint64_t largest, Hooks hooks)
    : log_(log),
      table_(table),
      largest_(largest),
      hooks_(std::move(hooks)),
      reserved_(table.reserve(largest)) {}

void Checkpointer::freeze(std::shared_ptr<MemtablePair> frozen, std::vector<DeferredMeta>&& deferred,
                          LogPosition position) {
  {
    const std::lock_guard lock(mutex_);
    frozen_ = std::move(frozen);
    deferred_ = std::move(deferred);
    position_ = position;
  }
  hooks_.wake();
}

bool Checkpointer::poll() {
  bool done, remaps;
  {
    const std::lock_guard lock(mutex_);
    done = std::exchange(done_, false);
    remaps = needs_remap_;
  }
  if (!remaps) return done;
  const Status remapped = table_.remap();
  {
    const std::lock_guard lock(mutex_);
    if (!remapped) failed_ = remapped.error();
    broken_ = failed_.has_value();
    needs_remap_ = false;
  }
  hooks_.wake();
  return done;
}

bool Checkpointer::has_room() const {
  const std::lock_guard lock(mutex_);
  return !full_;
}

bool Checkpointer::has_reserve() const {
  const std::lock_guard lock(mutex_);
  return reserved_;
}

std::optional<Error> Checkpointer::failed() const {
  if (!broken_) return std::nullopt;
  const std::lock_guard lock(mutex_);
  return failed_;
}

void Checkpointer::handle_synced() {
  {
    const std::lock_guard lock(mutex_);
    if (!waits_for_log_) return;
  }
  hooks_.wake();
}

void Checkpointer::stop() {
  const std::lock_guard lock(mutex_);
  stopped_ = true;
}

bool Checkpointer::ended() const {
  const std::lock_guard lock(mutex_);
  return stopped_ || failed_;
}

Instant Checkpointer::wake_at() const {
  const std::lock_guard lock(mutex_);
  return std::min(full_ ? retry_at_ : Instant::never(), reserved_ ? Instant::never() : reserve_at_);
}

bool Checkpointer::begin(Instant now) {
  const std::lock_guard lock(mutex_);
  if (failed_ || needs_remap_) return false;
  piece_ = Piece::look;
  if (!full_ || now >= retry_at_) {
    if (frozen_ && !table_.is_full()) {
      // A checkpoint must not become durable before the log records of its rows.
      waits_for_log_ = log_.synced() < position_ && !canary("rows_before_records");
      if (!waits_for_log_) piece_ = Piece::checkpoint;
    }
    if (piece_ == Piece::look && table_.wants_merge()) piece_ = Piece::merge;
  }
  return piece_ != Piece::look || (!reserved_ && now >= reserve_at_);
}

void Checkpointer::complete(Instant now) {
  std::optional<Error> error;
  const Table::Written written = piece_ == Piece::checkpoint ? write(error)
                                 : piece_ == Piece::merge    ? table_.merge(error)
                                                             : Table::Written::done;
  const bool done = written == Table::Written::done;
  const bool reserved = done && table_.reserve(largest_);
  bool news = piece_ != Piece::look || !done;  // Readers must release the memtables that were merged.
  {
    const std::lock_guard lock(mutex_);
    if (written == Table::Written::failed) failed_ = error;
    broken_ = failed_.has_value();
    if (piece_ != Piece::look) {
      const bool was_full = std::exchange(full_, written == Table::Written::disk_full);
      retry_at_ = now + kFullRetry;
      needs_remap_ = written == Table::Written::needs_remap;
      news = full_ ? !was_full : news || was_full;
    }
    if (piece_ == Piece::checkpoint && done) {
      frozen_.reset();
      done_ = true;
    }
    const bool waits = done && piece_ == Piece::merge && frozen_ && table_.is_full();
    steps_waited_ = waits ? steps_waited_ + 1 : 0;
    if (!done || !table_.is_merge_behind())
      steps_behind_ = 0;
    else if (piece_ == Piece::merge)
      ++steps_behind_;
    if (done) {
      news = std::exchange(reserved_, reserved) != reserved || news;
      reserve_at_ = now + kFullRetry;
    }
  }
  if (written == Table::Written::disk_full || (done && !reserved)) hooks_.lacks_space();
  if (news) hooks_.notify();
}

Table::Written Checkpointer::write(std::optional<Error>& error) {
  std::shared_ptr<MemtablePair> frozen;
  std::vector<DeferredMeta> deferred;
  LogPosition position;
  {
    const std::lock_guard lock(mutex_);
    frozen = frozen_;
    deferred.swap(deferred_);
    position = position_;
  }
  for (DeferredMeta& entry : deferred)
    frozen->deferred_meta.share(entry.key, std::exchange(entry.encode, {})());
  const Table::Written written = table_.write(*frozen, position, error);
  if (written == Table::Written::done)
    frozen->deferred_meta = {};  // The event loop would free these entries otherwise.
  return written;
}

}  // namespace atolldb::storage
