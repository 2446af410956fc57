#pragma once
// Where the log has the deltas that have entered a partition since its oldest running scan began: an exchange
// sends them behind the rows (exchange.h). Owned by Partition; Exchanges says which scans run.

#include <algorithm>
#include <deque>
#include <optional>

#include "crdt/base/ensure.h"
#include "storage/interface/store.h"

namespace atolldb::region {

class EnteredDeltas {
 public:
  // A scan begins: from now on every delta is noted. Returns the number that the next one gets.
  uint64_t begin_scan() {
    scanning_ = true;
    return end();
  }
  // The running scans need the deltas from number `first` on; nullopt: no scan runs.
  void keep_from(std::optional<uint64_t> first) {
    scanning_ = first.has_value();
    const uint64_t needed = std::min(first.value_or(end()), end());
    for (; first_ < needed && !at_.empty(); ++first_) at_.pop_front();
  }
  // A delta has entered; the log has it at `at`.
  void note(storage::LogPosition at) {
    if (scanning_) at_.push_back(at);
  }

  // The number that the next delta gets.
  uint64_t end() const { return first_ + at_.size(); }
  storage::LogPosition at(uint64_t number) const {
    ensure(first_ <= number && number < end(), "a running scan needs this delta, so it is kept");
    return at_[number - first_];
  }
  // The log has to keep everything from here on; nullopt: no scan needs anything.
  std::optional<storage::LogPosition> oldest() const {
    return at_.empty() ? std::nullopt : std::optional(at_.front());
  }

 private:
  uint64_t first_ = 0;  // number of the first in `at_`
  std::deque<storage::LogPosition> at_;
  bool scanning_ = false;
};

}  // namespace atolldb::region
