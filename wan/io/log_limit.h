#pragma once
// Allows one log line per period for one cause, so that a hostile or broken peer cannot fill the disk.
// Suppressed lines are counted, and the next line reports their number.

#include <cstdint>
#include <optional>
#include <utility>

#include "crdt/base/time.h"

namespace atolldb::wan {

class LogLimit {
 public:
  explicit LogLimit(Duration period = Duration::seconds(1)) : period_(period) {}

  // Returns nothing if the line must be suppressed, or else the number of lines suppressed since the last.
  std::optional<uint64_t> allow(Instant now) {
    if (now < next_) {
      ++held_back_;
      return std::nullopt;
    }
    next_ = now + period_;
    return std::exchange(held_back_, 0);
  }

 private:
  Duration period_;
  Instant next_{INT64_MIN};
  uint64_t held_back_ = 0;
};

}  // namespace atolldb::wan
