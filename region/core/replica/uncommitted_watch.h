#pragma once
// Decides when a replica reminds its coordinator of updates that stay uncommitted. The Progress that reports
// their commit may have been lost, or the coordinator may never have heard of them. Partition owns this
// object, and Acceptor calls it once a second.

#include <bit>
#include <cstdint>
#include <utility>

namespace atolldb::region {

class UncommittedWatch {
 public:
  // Returns whether to ask the coordinator now what is committed: 1, 2, 4, 8... seconds after update number
  // `last_entered` arrived. The pauses grow because too few replicas may be up to commit anything.
  bool tick_ask(uint64_t last_entered) {
    if (std::exchange(last_entered_, last_entered) != last_entered) quiet_seconds_ = 0;
    return std::has_single_bit(++quiet_seconds_);
  }
  // Resets the pauses of tick_ask() to one second, because a sync has brought updates.
  void restart() { quiet_seconds_ = 0; }

  // Returns whether to offer the uncommitted updates to the coordinator now. The first offer is due when
  // `any` has been true for 4 seconds in a row, and further offers every 16 seconds.
  bool tick_offer(bool any) {
    uncommitted_seconds_ = any ? uncommitted_seconds_ + 1 : 0;
    return uncommitted_seconds_ % kOfferSeconds == kOfferSeconds / 4;
  }

 private:
  static constexpr uint32_t kOfferSeconds = 16;

  uint64_t last_entered_ = 0;
  uint32_t quiet_seconds_ = 0;        // seconds since the last update arrived
  uint32_t uncommitted_seconds_ = 0;  // consecutive seconds with an uncommitted update
};

}  // namespace atolldb::region
