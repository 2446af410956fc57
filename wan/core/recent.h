#pragma once
// Keeps a figure for the current and the previous period, so that old measurements are forgotten.

#include <algorithm>
#include <cstdint>

#include "crdt/base/time.h"

namespace atolldb::wan {

class Recent {
 public:
  void add(Instant now, uint64_t value) { current(now) += value; }
  void raise(Instant now, uint64_t value) { current_ = std::max(current(now), value); }
  uint64_t sum(Instant now) const { return now < end_ ? previous_ + current_ : ended(now); }
  uint64_t max(Instant now) const { return now < end_ ? std::max(previous_, current_) : ended(now); }

 private:
  static constexpr Duration kPeriod = Duration::millis(700);  // This exceeds any round trip on earth.

  uint64_t ended(Instant now) const { return now < end_ + kPeriod ? current_ : 0; }
  uint64_t& current(Instant now) {
    if (now >= end_) {
      previous_ = ended(now);
      current_ = 0;
      end_ = now + kPeriod;
    }
    return current_;
  }

  uint64_t previous_ = 0, current_ = 0;
  Instant end_{INT64_MIN / 2};
};

}  // namespace atolldb::wan
