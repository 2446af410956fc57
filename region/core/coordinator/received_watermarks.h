#pragma once
// Preserves the watermarks of other regions that this region has reached (docs/internals/replication.md, rule
// 110). A failed region cannot send its watermarks again, and its sessions need them after an election or a
// restart here. A coordinator's node therefore tells the followers, and every replica logs what it knows.
//
// A reached watermark says that certain updates are committed in this region. That stays true under every
// later coordinator, so no message or record here needs an epoch. Node owns this object.
//
// Invariant: a replica gets a watermark only after it has logged the watermark's updates. Whichever disks are
// lost, no watermark therefore outlives its data.

#include <map>
#include <optional>
#include <utility>

#include "region/core/coordinator/coordinators.h"

namespace atolldb::region {

class ReceivedWatermarks {
 public:
  ReceivedWatermarks(const NodeState& node, Work& work, Journal& journal, HeldPartitions& partitions,
                     const Coordinators& coordinators)
      : node_(node), work_(work), journal_(journal), partitions_(partitions), coordinators_(coordinators) {}

  void tick();

 private:
  using ByRegion = std::map<RegionId, crdt::Hlc>;
  // A busy follower is always a little behind, so it gets the watermarks of an earlier moment.
  struct Moment {
    crdt::DotSet clock;
    ByRegion watermarks;
  };

  static ByRegion take_reached(const Partition& partition, const Follower& follower,
                               std::optional<Moment>& awaited);
  void tell_followers();
  void log();

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldPartitions& partitions_;
  const Coordinators& coordinators_;
  // These followers may lack watermarks, and have yet to reach the given moments.
  std::map<std::pair<PartitionId, NodeNumber>, std::optional<Moment>> untold_;
  Instant next_tell_{INT64_MIN / 2}, next_log_{INT64_MIN / 2};
};

}  // namespace atolldb::region
