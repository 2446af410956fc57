#pragma once
// Decides when a replica reminds its coordinator of updates that stay uncommitted: the message that commits
// them may have been lost, or the coordinator may never have heard of them. Owned by Partition; Acceptor asks
// it once a second.

#include <bit>
#include <cstdint>
#include <utility>

namespace atolldb::region {

class UncommittedWatch {
 public:
  // Whether the replica asks now what is committed: 1, 2, 4, 8... seconds after the last update entered,
  // because too few replicas may be up to commit anything. `last_entered` is the number of that update.
  bool tick_ask(uint64_t last_entered) {
    if (std::exchange(last_entered_, last_entered) != last_entered) quiet_seconds_ = 0;
    return std::has_single_bit(++quiet_seconds_);
  }
  // An exchange has brought updates: begins again with the short pauses.
  void restart() { quiet_seconds_ = 0; }

  // Whether the replica offers its uncommitted updates to the coordinator now: after 4 seconds in which there
  // were always some (`any`), and then every 16 seconds.
  bool tick_offer(bool any) {
    uncommitted_seconds_ = any ? uncommitted_seconds_ + 1 : 0;
    return uncommitted_seconds_ % kOfferSeconds == kOfferSeconds / 4;
  }

 private:
  static constexpr uint32_t kOfferSeconds = 16;

  uint64_t last_entered_ = 0;
  uint32_t quiet_seconds_ = 0;        // since an update entered
  uint32_t uncommitted_seconds_ = 0;  // in which there was always an uncommitted update
};

}  // namespace atolldb::region
