#pragma once
// Decides when a replica reminds its coordinator of updates that stay unsettled: the message that settles
// them may have been lost, or the coordinator may never have heard of them. Owned by Partition; Acceptor asks
// it once a second.

#include <bit>
#include <cstdint>
#include <utility>

namespace atolldb::region {

class UnsettledWatch {
 public:
  // Whether the replica asks now what is settled: 1, 2, 4, 8... seconds after the last update entered,
  // because too few replicas may be up to settle anything. `last_entered` is the number of that update.
  bool tick_ask(uint64_t last_entered) {
    if (std::exchange(last_entered_, last_entered) != last_entered) quiet_seconds_ = 0;
    return std::has_single_bit(++quiet_seconds_);
  }
  // An exchange has brought updates: begins again with the short pauses.
  void restart() { quiet_seconds_ = 0; }

  // Whether the replica offers its unsettled updates to the coordinator now: after 4 seconds in which there
  // were always some (`any`), and then every 16 seconds.
  bool tick_offer(bool any) {
    unsettled_seconds_ = any ? unsettled_seconds_ + 1 : 0;
    return unsettled_seconds_ % kOfferSeconds == kOfferSeconds / 4;
  }

 private:
  static constexpr uint32_t kOfferSeconds = 16;

  uint64_t last_entered_ = 0;
  uint32_t quiet_seconds_ = 0;      // since an update entered
  uint32_t unsettled_seconds_ = 0;  // in which there was always an unsettled update
};

}  // namespace atolldb::region
