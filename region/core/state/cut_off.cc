#include "region/core/state/cut_off.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::region {

bool is_cut_off(const NodeState& node, PartitionId partition) {
  if (!node.peers.is_any_gone() || canary("cut_off_node_waits")) return false;
  const std::span<const NodeNumber> replicas = node.replicas(partition);
  const auto left = static_cast<size_t>(
      std::ranges::count_if(replicas, [&](NodeNumber replica) { return !node.peers.is_gone(replica); }));
  return left < std::min<size_t>(std::max(node.home().r, node.home().w), replicas.size());
}

bool misses_a_replica(const NodeState& node, PartitionId partition) {
  if (canary("increment_waits_for_all")) return false;
  return std::ranges::any_of(node.replicas(partition), [&](NodeNumber replica) {
    return replica != node.self && !node.peers.up(replica);
  });
}

// An older coordinator would keep sending writes until the reserve is used up.
bool reports_full_disk(const NodeState& node) {
  return node.full && node.store.disk_full() && node.compatibility.allows(Feature::fast_guard);
}

bool has_full_replica(const NodeState& node, PartitionId partition) {
  const auto is_full = [&node](NodeNumber replica) {
    return replica != node.self && node.peers.up(replica) && node.peers.find(replica)->disk_full;
  };
  return reports_full_disk(node) ||
         (node.peers.has_heard_of_full_disk() && std::ranges::any_of(node.replicas(partition), is_full));
}

bool needs_full_disk(const NodeState& node, const Members& members) {
  if (!node.full && !node.peers.has_heard_of_full_disk()) return false;
  return std::ranges::any_of(members.rings(), [&](const RingMembers& ring) {
    uint32_t up = 0, full = 0;
    for (const NodeNumber replica : ring.nodes) {
      const bool is_self = replica == node.self;
      if (!ring.counts(replica) || !(is_self || node.peers.up(replica))) continue;
      ++up;
      if (is_self ? reports_full_disk(node) : node.peers.find(replica)->disk_full) ++full;
    }
    return up >= ring.w && up - full < ring.w;
  });
}

}  // namespace atolldb::region
