#include "region/core/state/sync_holds.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

namespace {
constexpr Duration kHoldRepeatedWithin = Duration::seconds(30), kHoldsHeardWithin = Duration::seconds(5);
}  // namespace

void SyncHolds::replace(NodeNumber peer, const std::vector<std::pair<PartitionId, crdt::DotSet>>& clocks,
                        Instant now) {
  if (clocks.empty() || canary("sync_holds_no_log"))
    holds_.erase(peer);
  else
    holds_[peer] = {{clocks.begin(), clocks.end()}, now, now};
}

void SyncHolds::expire(const NodeState& node) {
  const Instant now = node.now.monotonic;
  for (auto at = holds_.begin(); at != holds_.end();) {
    auto& [number, hold] = *at;
    const Peer* peer = node.peers.find(number);
    if (peer != nullptr && (!peer->up || peer->joining)) hold.absent = now;
    const bool has_ended = peer == nullptr || now - hold.absent > kHoldRepeatedWithin ||
                           now - hold.heard > node.clears.sync_resumed_within;
    at = has_ended ? holds_.erase(at) : std::next(at);
  }
}

bool SyncHolds::may_be_incomplete(const NodeState& node) {
  if (node.own.joining || node.joined_at.ns == INT64_MIN) return true;
  return node.own.start > 1 && node.now.monotonic < node.joined_at + kHoldsHeardWithin;
}

crdt::DotSet SyncHolds::withheld(const NodeState& node, PartitionId partition,
                                 const crdt::DotSet& dots) const {
  if (node.present.size() < 3 || canary("third_region_not_held")) return {};
  const auto of_other_regions = [&](RegionId receiver) {
    return crdt::restrict_to(dots, [&](const Actor& actor) {
      const RegionId origin = node.region_of(actor.node);
      return origin != node.region && origin != receiver;
    });
  };
  if (may_be_incomplete(node)) return of_other_regions(node.region);
  crdt::DotSet out;
  for (const auto& [peer, hold] : holds_) {
    const RegionId receiver = node.region_of(peer);
    if (const auto clock = hold.clocks.find(partition); clock != hold.clocks.end() && receiver != node.region)
      out.join(crdt::minus(of_other_regions(receiver), clock->second));
  }
  return out;
}

}  // namespace atolldb::region
