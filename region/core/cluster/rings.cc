#include "region/core/cluster/rings.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {
namespace {

std::vector<RingMembers> members_of(const topology::Topology& topology, RegionId region_id,
                                    const topology::Ring& ring) {
  const topology::Region& region = topology.region(region_id);
  std::vector<RingMembers> out;
  out.reserve(topology.placement.partitions);
  for (uint32_t p = 0; p < topology.placement.partitions; ++p) {
    const auto nodes = ring.replicas(PartitionId{static_cast<uint16_t>(p)});
    const auto n = static_cast<uint32_t>(nodes.size());
    out.push_back({{nodes.begin(), nodes.end()}, std::min(region.r, n), std::min(region.w, n)});
  }
  return out;
}

}  // namespace

Rings::Rings(const topology::Revision& revision, RegionId home)
    : version_(revision.number), change_(revision.change), base_(revision.base), dead_(revision.dead) {
  const topology::Topology file = revision.ring_file();
  for (const topology::Region& region : file.regions) now_.emplace_back(file, region.id);
  // Nodes that are out still count here, so that a failure moves no coordinator in other regions.
  matching_ = topology::matching_coordinators(revision.file, home);
  std::map<RingMembers, Members> distinct;
  for (const RingMembers& ring : members_of(file, home, of(home)))
    target_.push_back(distinct.try_emplace(ring, std::vector{ring}).first->second);
  if (!revision.moves()) return;
  const topology::Topology other = canary("old_ring_forgets_out") ? revision.other : revision.ring_other();
  for (const topology::Region& region : revision.file.regions) {
    const topology::Ring before(other, region.id);
    if (region.id == home) other_ = members_of(other, home, before);
    auto& lists = asked_.emplace_back();
    for (uint32_t p = 0; p < revision.file.placement.partitions; ++p) {
      const PartitionId partition{static_cast<uint16_t>(p)};
      const auto first = of(region.id).replicas(partition), then = before.replicas(partition);
      auto& list = lists.emplace_back(first.begin(), first.end());
      std::ranges::copy_if(then, std::back_inserter(list),
                           [&](NodeNumber node) { return std::ranges::find(first, node) == first.end(); });
    }
  }
}

std::span<const NodeNumber> Rings::replicas(RegionId region, PartitionId partition) const {
  if (asked_.empty()) return of(region).replicas(partition);
  return asked_[raw(region)][raw(partition)];
}

bool Rings::moves_data(PartitionId partition) const {
  const auto is_new = [&](NodeNumber node) { return !other_[raw(partition)].has(node); };
  return !other_.empty() && std::ranges::any_of(target(partition).nodes, is_new);
}

Members Rings::members(PartitionId partition, uint32_t stage) const {
  if (!moves(partition)) return target_[raw(partition)];
  const RingMembers& other = other_[raw(partition)];
  if (stage > 2 * base_ && counts_both(stage)) {
    const bool newest = stage + 1 == 2 * change_;
    return Members({newest ? target(partition) : rest_of(target(partition)), rest_of(other)});
  }
  if (stage == 2 * change_) return target_[raw(partition)];
  // The changes after `base_` alternate between two rings, so a change's parity tells which ring counts.
  const uint32_t change = std::max(base_, stage / 2);
  return Members({rest_of((change_ - change) % 2 == 0 ? target(partition) : other)});
}

// After an undo, the ring that is being left counts only in the stages between the first and the last.
bool Rings::may_count(PartitionId partition, uint32_t stage, NodeNumber node) const {
  if (target(partition).has(node)) return true;
  if (canary("lost_disk_after_an_undo")) return members(partition, stage).has(node);
  return moves(partition) && stage != 2 * change_ && other_[raw(partition)].has(node);
}

// Takes the vote from dead members. Elections still need as many promises as before, to find all commits.
RingMembers Rings::rest_of(const RingMembers& ring) const {
  RingMembers out = ring;
  std::ranges::copy_if(ring.nodes, std::back_inserter(out.silent),
                       [this](NodeNumber node) { return is_dead(node); });
  if (out.silent.empty()) return out;
  out.w_of_all = ring.w;
  out.r = std::min(ring.r, out.running());
  out.w = std::min(ring.w, out.running());
  return out;
}

bool Rings::is_outdated(const Epoch& epoch, const Epoch& promised) const {
  const uint32_t stage = stage_of(epoch);
  return counts_both(stage) && stage > stage_of(promised) && stage + 1 < 2 * change_;
}

uint32_t Rings::stage_behind(PartitionId partition, const Epoch& highest) const {
  const uint32_t stage = std::max(stage_of(highest), 2 * base_);
  const bool both = moves(partition) && counts_both(stage);
  // A stage in which both rings count advances to the joint stage of the newest ring change.
  return both ? std::max(stage, 2 * change_ - 1) : stage;
}

}  // namespace atolldb::region
