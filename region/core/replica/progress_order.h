#pragma once
// Detects lost Progress messages, which tell a replica what is committed. A Progress lists only the changes
// since the previous Progress, so a gap leaves the replica's knowledge incomplete. Owned by Partition.

#include <algorithm>
#include <cstdint>

#include "crdt/base/ids.h"

namespace atolldb::region {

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

}  // namespace atolldb::region
