#include "region/core/state/sync_holds.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "crdt/causality/restrict.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

namespace {
constexpr Duration kHoldRepeatedWithin = Duration::seconds(30), kHoldsHeardWithin = Duration::seconds(5);
}  // namespace

void SyncHolds::add(NodeNumber peer, const std::vector<std::pair<PartitionId, crdt::DotSet>>& clocks,
                    Instant now) {
  if (clocks.empty() || canary("sync_holds_no_log")) return;
  OfPeer& hold = holds_[peer];
  hold.heard = hold.absent = now;
  for (const auto& [partition, clock] : clocks) hold.clocks[partition] = clock;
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
  const bool withholds_all = node.present.size() > 2 && may_be_incomplete(node);
  if ((holds_.empty() && !withholds_all) || canary("third_region_not_held")) return {};
  crdt::DotSet foreign =
      crdt::restrict_to(dots, [&](const Actor& actor) { return node.region_of(actor.node) != node.region; });
  if (withholds_all) return foreign;
  crdt::DotSet out;
  for (const auto& [peer, hold] : holds_)
    if (const auto clock = hold.clocks.find(partition);
        clock != hold.clocks.end() && node.region_of(peer) != node.region)
      out.join(crdt::minus(foreign, clock->second));
  return out;
}

}  // namespace atolldb::region
