#pragma once
// Preserves the watermarks of other regions that this region has reached (docs/internals/replication.md, rule
// 110). A failed region cannot send its watermarks again, and its sessions need them after an election or a
// restart here. A coordinator's node therefore tells the followers, and every replica logs what it knows.
//
// A reached watermark says that certain updates are committed in this region. That stays true under every
// later coordinator, so no message or record here needs an epoch. Node owns this object.

#include <set>
#include <utility>

#include "region/core/replica/held_partitions.h"

namespace atolldb::region {

class ReceivedWatermarks {
 public:
  ReceivedWatermarks(const NodeState& node, Work& work, Journal& journal, HeldPartitions& partitions)
      : node_(node), work_(work), journal_(journal), partitions_(partitions) {}

  // Notes for the followers that the local coordinator has reached a later watermark of the region.
  void note_covered(PartitionId partition, RegionId region) {
    if (node_.compatibility.allows(Feature::node_watermarks)) untold_.emplace(partition, region);
  }
  void tick();

 private:
  void tell_followers();
  void log();

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldPartitions& partitions_;
  std::set<std::pair<PartitionId, RegionId>> untold_;
  Instant next_tell_{INT64_MIN / 2}, next_log_{INT64_MIN / 2};
};

}  // namespace atolldb::region
