#pragma once
// Notices that a Progress message was lost. A coordinator tells its replicas only what has changed since its
// last Progress, so a message can be relied on only directly behind the one before it. Owned by Partition.

#include <algorithm>
#include <cstdint>

#include "crdt/base/ids.h"

namespace atolldb::region {

class ProgressOrder {
 public:
  // Takes the message with `number` of the coordinator with `epoch`; `whole`: it repeats everything. False:
  // an earlier message is missing, and the coordinator has to repeat everything.
  bool take(const Epoch& epoch, uint64_t number, bool whole) {
    const bool follows = epoch == epoch_ && number <= number_ + 1;
    if (!whole && !follows) return false;
    if (epoch != epoch_) number_ = 0;
    epoch_ = epoch;
    number_ = std::max(number_, number);
    return true;
  }
  // Earlier messages may have spoken of updates that this replica did not have yet: only a message that
  // repeats everything can be relied on next.
  void restart() { epoch_ = {}; }

 private:
  Epoch epoch_;  // of the coordinator whose messages are counted
  uint64_t number_ = 0;
};

}  // namespace atolldb::region
