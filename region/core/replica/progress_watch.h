#pragma once
// Lets a replica notice that it has missed news of commits.

#include <algorithm>
#include <bit>
#include <cstdint>
#include <utility>

#include "crdt/base/ids.h"

namespace atolldb::region {

// Detects lost Progress messages, which tell a replica what is committed. A Progress lists only the changes
// since the previous Progress, so a gap leaves the replica's knowledge incomplete. Owned by Partition.
class ProgressOrder {
 public:
  // Records the arrival of message `number` under `epoch`. A `whole` message has the full state, not only
  // changes. Returns false if an earlier message is missing, so that the coordinator must send a `whole` one.
  bool take(const Epoch& epoch, uint64_t number, bool whole) {
    const bool follows = epoch == epoch_ && number <= number_ + 1;
    if (!whole && !follows) return false;
    if (epoch != epoch_) number_ = 0;
    epoch_ = epoch;
    number_ = std::max(number_, number);
    return true;
  }
  // Requires the full state next, because earlier messages may have named updates that this replica lacked.
  void restart() { epoch_ = {}; }

 private:
  Epoch epoch_;  // the epoch of the coordinator whose messages are counted
  uint64_t number_ = 0;
};

// Decides when a replica reminds its coordinator of updates that stay uncommitted. The Progress that reports
// their commit may have been lost, or the coordinator may never have heard of them. Partition owns this
// object, and Acceptor calls it once a second.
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
