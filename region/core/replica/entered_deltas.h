#pragma once
// An anti-entropy sync scans a partition's rows, and then sends the deltas that were merged meanwhile
// (exchange.h). This class keeps their log positions. Partition owns it, and Exchanges reports the scans.

#include <algorithm>
#include <deque>
#include <optional>

#include "crdt/base/ensure.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class EnteredDeltas {
 public:
  // Starts recording deltas for a new scan. Returns the sequence number that the next delta gets.
  uint64_t begin_scan() {
    scanning_ = true;
    return end();
  }
  // Keeps the deltas from number `first` on, which running scans need. `first` is nullopt if no scan runs.
  void keep_from(std::optional<uint64_t> first) {
    scanning_ = first.has_value();
    if (!scanning_) pinned_ = UINT64_MAX;
    const uint64_t needed = std::min(first.value_or(end()), end());
    for (; first_ < needed && !at_.empty(); ++first_) at_.pop_front();
    if (!at_.empty()) lowest_ = std::ranges::min(at_);
  }
  // Records the log position of a merged delta, if a scan is running.
  void note(storage::LogPosition at) {
    if (!scanning_) return;
    lowest_ = at_.empty() ? at : std::min(lowest_, at);
    at_.push_back(at);
  }

  // A scan sends the backlog's entries from this number on, so they stay until no scan runs.
  void pin_backlog(uint64_t sequence) { pinned_ = std::min(pinned_, sequence); }
  uint64_t pinned_backlog() const { return pinned_; }
  bool is_scanning() const { return scanning_; }
  // Returns the number that the next delta gets.
  uint64_t end() const { return first_ + at_.size(); }
  storage::LogPosition at(uint64_t number) const {
    ensure(first_ <= number && number < end(), "a running scan needs this delta, so it is kept");
    return at_[number - first_];
  }
  // Returns the position from which the log has to be kept, or nothing if no scan needs a delta.
  std::optional<storage::LogPosition> oldest() const {
    return at_.empty() ? std::nullopt : std::optional(lowest_);
  }

 private:
  uint64_t first_ = 0;  // the number of the first delta in `at_`
  std::deque<storage::LogPosition> at_;
  storage::LogPosition lowest_;  // A conditional write is merged later than it was logged.
  uint64_t pinned_ = UINT64_MAX;
  bool scanning_ = false;
};

}  // namespace atolldb::region
