#pragma once
// Notices that a Progress message was lost. A coordinator reports only what has changed since its last
// Progress, so a message is reliable only if the previous message has arrived. Owned by Partition.

#include <algorithm>
#include <cstdint>

#include "crdt/base/ids.h"

namespace atolldb::region {

class ProgressOrder {
 public:
  // Takes message `number` of the coordinator with `epoch`. A `whole` message repeats everything. Returns
  // false if an earlier message is missing, so that the coordinator has to repeat everything.
  bool take(const Epoch& epoch, uint64_t number, bool whole) {
    const bool follows = epoch == epoch_ && number <= number_ + 1;
    if (!whole && !follows) return false;
    if (epoch != epoch_) number_ = 0;
    epoch_ = epoch;
    number_ = std::max(number_, number);
    return true;
  }
  // Accepts only a whole message next, because earlier messages may have named updates that were missing
  // here.
  void restart() { epoch_ = {}; }

 private:
  Epoch epoch_;  // the epoch of the coordinator whose messages are counted
  uint64_t number_ = 0;
};

}  // namespace atolldb::region
