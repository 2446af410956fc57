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
};

}  // namespace atolldb::region
