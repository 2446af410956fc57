#pragma once
// Notices that the disk takes no writes: it is full, checkpoints cannot keep up, or its syncs hang. Such a
// node can neither promise nor acknowledge anything, and leaves its partitions to others.

#include <optional>

#include "region/core/state/node_state.h"

namespace atolldb::region {

class DiskWatch {
 public:
  // `full`: what look() finds.
  DiskWatch(const NodeState& node, bool& full) : node_(node), full_(full) {}
  // With each tick. True: `full` has changed.
  bool look();
  // Returns for how long the log has had unsynced records without any progress, as of the last look().
  Duration stalled_for() const { return looked_ - synced_at_; }

 private:
  const NodeState& node_;
  bool& full_;
  std::optional<Instant> room_lost_;
  storage::LogPosition synced_;  // up to which the log was, and since when it is no further
  Instant synced_at_, looked_;
};

}  // namespace atolldb::region
