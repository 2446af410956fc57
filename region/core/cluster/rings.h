#pragma once
// The rings of all regions, and which of them count in a partition (docs/internals/replication.md, rule 21).
// An epoch's number begins with its stage: in stage 2c-1 change c is under way, and the ring before and the
// one behind it count; in stage 2c the one behind it counts alone. Owned by NodeState.

#include <algorithm>
#include <cstdint>
#include <span>
#include <vector>

#include "crdt/base/ids.h"
#include "region/core/cluster/members.h"
#include "topology/revision.h"
#include "topology/ring.h"

namespace atolldb::region {

inline constexpr uint32_t kStageShift = 40;
inline uint32_t stage_of(const Epoch& epoch) { return static_cast<uint32_t>(epoch.number >> kStageShift); }
inline uint64_t first_number_of(uint32_t stage) { return (uint64_t{stage} << kStageShift) + 1; }
// The number of the change that the epoch's stage belongs to.
inline uint32_t change_of(const Epoch& epoch) { return (stage_of(epoch) + 1) / 2; }
inline bool counts_both(uint32_t stage) { return stage % 2 == 1; }

class Rings {
 public:
  Rings(const topology::Revision& revision, RegionId home);

  // Another number whenever members() may answer something else.
  uint64_t version() const { return version_; }
  uint32_t change() const { return change_; }
  // The file's own, without the nodes that are out.
  const topology::Ring& of(RegionId region) const { return now_[raw(region)]; }
  const std::vector<topology::Ring>& all() const { return now_; }
  // Whom to ask for a partition: its replicas by the file's ring, then those that it may be leaving.
  std::span<const NodeNumber> replicas(RegionId region, PartitionId partition) const;

  // -- of this region
  // Who counts in epochs of this stage.
  Members members(PartitionId partition, uint32_t stage) const;
  // Returns whether the node is a member in this stage or in any later one.
  bool may_count(PartitionId partition, uint32_t stage, NodeNumber node) const;
  // By the file's ring.
  const RingMembers& target(PartitionId partition) const { return target_[raw(partition)].rings().front(); }
  // Returns the replica that corresponds to another region's preferred coordinator (rule 93), or node 0.
  NodeNumber matching(PartitionId partition) const {
    return matching_.empty() ? NodeNumber{} : matching_[raw(partition)];
  }
  // A change is under way that this partition takes part in.
  bool moves(PartitionId partition) const {
    return !other_.empty() && !(other_[raw(partition)] == target(partition));
  }
  // The change gives the partition a replica that has to be sent its data.
  bool moves_data(PartitionId partition) const;
  // Whether a change may end without this newcomer, because it is declared dead. Not after an undo: the node
  // could then hold increments that clients have repeated since.
  bool excuses(NodeNumber node) const { return change_ == base_ + 1 && is_dead(node); }
  // The stage in which an epoch begins where this one is the highest that was heard of.
  uint32_t stage_behind(PartitionId partition, const Epoch& highest) const;
  // Nobody knows here who counts in epochs of this stage.
  bool is_unknown(uint32_t stage) const { return stage > 2 * change_; }
  // An earlier change than the newest one begins nothing any more.
  bool is_outdated(const Epoch& epoch, const Epoch& promised) const;

 private:
  bool is_dead(NodeNumber node) const { return std::ranges::find(dead_, node) != dead_.end(); }
  // The same ring without the votes of dead members.
  RingMembers rest_of(const RingMembers& ring) const;

  uint64_t version_ = 0;
  uint32_t change_ = 0, base_ = 0;
  std::vector<NodeNumber> dead_;
  std::vector<topology::Ring> now_;
  std::vector<NodeNumber> matching_;  // by partition; empty if this region follows no other
  // Partitions with the same replicas share their Members, so quorums are counted without cache misses.
  std::vector<Members> target_;                              // by partition
  std::vector<RingMembers> other_;                           // by partition; empty where there is one ring
  std::vector<std::vector<std::vector<NodeNumber>>> asked_;  // by region and partition, while something moves
};

}  // namespace atolldb::region
