#pragma once
// The node's log for those who write it: whoever has a Journal may change what the disk holds.

#include <optional>
#include <string>
#include <utility>

#include "storage/interface/store.h"

namespace atolldb::region {

struct Journal {
  Journal(storage::Store& store_in, std::optional<std::string>& fatal) : store(store_in), fatal_(fatal) {}

  // Answers the position of the first record. A failure after has_room() said yes cannot be answered for: the
  // node stops.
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
  // The batch makes room, or is needed for that: after has_reserve().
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

  storage::Store& store;
  storage::LogPosition durable;   // the log is synced up to here
  storage::LogPosition told_end;  // of the log without hearsay behind it

 private:
  std::optional<std::string>& fatal_;
};

}  // namespace atolldb::region
