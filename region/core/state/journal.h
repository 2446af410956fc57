#pragma once
// Gives write access to the node's log. Only the parts that hold a Journal may change the disk.

#include <optional>
#include <string>
#include <utility>

#include "storage/interface/store.h"

namespace atolldb::region {

struct Journal {
  Journal(storage::Store& store_in, std::optional<std::string>& fatal) : store(store_in), fatal_(fatal) {}

  // Returns the position of the first record. The caller has checked has_room(), so a failure stops the node.
  storage::LogPosition commit(storage::Batch&& batch) {
    auto positions = store.commit(std::move(batch));
    if (!positions) {
      if (!fatal_) fatal_ = "the log cannot be written: " + positions.error().message;
      return store.log_end();
    }
    if (positions->empty()) return store.log_end();
    told_end = store.log_end();
    return positions->front();
  }
  // Returns an empty batch with one empty record. The fast paths fill it, and call commit_reused(). The
  // batch keeps its memory from one write to the next.
  storage::Batch& reused_batch() {
    reused_.records.resize(1);
    return reused_;
  }
  storage::LogPosition commit_reused() {
    constexpr size_t kKeptBytesMax = 64U << 10;
    const storage::LogPosition at = commit(std::move(reused_));
    Bytes& record = reused_batch().records.front();
    record.clear();
    if (record.capacity() > kKeptBytesMax) record.shrink_to_fit();
    reused_.rows.clear();
    reused_.meta.clear();
    reused_.erased.clear();
    reused_.defers_sync = false;
    return at;
  }
  // Commits a batch that frees space, or is needed for that. The caller has checked has_reserve().
  storage::LogPosition commit_from_reserve(storage::Batch&& batch) {
    batch.from_reserve = true;
    return commit(std::move(batch));
  }
  // Commits what peers have said about their logs, without announcing the new log position: idle nodes would
  // log each other's news for ever.
  void commit_hearsay(storage::Batch&& batch) {
    const storage::LogPosition end = told_end;
    commit(std::move(batch));
    told_end = end;
  }

  // Stores the effects of a log record during recovery.
  Status commit_replayed(storage::Batch&& batch) {
    const auto committed = store.commit(std::move(batch));
    return committed ? ok() : Status(committed.error());
  }

  storage::Store& store;
  storage::LogPosition durable;   // the log is synced up to here
  storage::LogPosition told_end;  // of the log without hearsay behind it

 private:
  std::optional<std::string>& fatal_;
  storage::Batch reused_;
};

}  // namespace atolldb::region
