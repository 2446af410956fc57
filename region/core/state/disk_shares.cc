#include "region/core/state/disk_shares.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

namespace {
constexpr int64_t kCreditPortionsMax = 4, kDebtPortionsMax = 8;
constexpr int64_t kSyncShareDivisor = 6;
// The writes of clients wait behind all unsynced chunks.
constexpr uint64_t kUnsyncedChunkBytesMax = 1U << 20;

bool ignores_share() { return canary("stream_has_no_share"); }

// Returns the bytes that the node has logged, plus about one portion for each second.
int64_t earnings_of(const NodeState& node, int64_t portion) {
  return static_cast<int64_t>(node.store.log_end().value) +
         (node.now.monotonic - Instant{}).as_millis() * (1 + portion / 1'000);
}

// Returns whether the replicas that are up make a write quorum only together with a slow peer.
template <typename IsSlow>
bool needs_slow_peer(const NodeState& node, const Members& members, const IsSlow& is_slow) {
  return std::ranges::any_of(members.rings(), [&](const RingMembers& ring) {
    uint32_t up = 0, slow = 0;
    for (const NodeNumber replica : ring.nodes) {
      if (!ring.counts(replica) || (replica != node.self && !node.peers.up(replica))) continue;
      ++up;
      if (replica != node.self && is_slow(*node.peers.find(replica))) ++slow;
    }
    return up >= ring.w && up - slow < ring.w;
  });
}
}  // namespace

bool DiskShares::has_credit(const NodeState& node, Use use) const {
  return earnings_of(node, node.store.pressure().portion_bytes) >= paid_at_[static_cast<size_t>(use)] &&
         !canary("background_starves");
}

bool DiskShares::own_disk_allows_stream(const NodeState& node) const {
  if (ignores_share()) return !node.store.throttles();
  return !node.store.pressure().is_behind || canary("stream_fills_disk") || has_credit(node, Use::stream);
}

bool DiskShares::allows_stream(const NodeState& node, const Members& members) const {
  if (ignores_share()) return own_disk_allows_stream(node);
  const auto is_behind = [](const Peer& peer) {
    return peer.disk_is_behind && !canary("stream_fills_follower");
  };
  const bool is_scarce = node.peers.is_any_disk_slow() && needs_slow_peer(node, members, is_behind);
  return is_scarce ? has_credit(node, Use::stream) : own_disk_allows_stream(node);
}

bool DiskShares::allows_sync(const NodeState& node, Use use) const {
  const bool is_scarce = node.store.pressure().is_behind ||
                         node.store.log_end().value > node.journal.durable.value + kUnsyncedChunkBytesMax;
  return !is_scarce || has_credit(node, use) || canary("sync_fills_disk");
}

// A node logs the streams of N coordinators, which together get half of its log.
void DiskShares::spend(const NodeState& node, Use use, size_t bytes) {
  const int64_t portion = node.store.pressure().portion_bytes, earned = earnings_of(node, portion);
  const int64_t divisor = use == Use::stream ? int64_t{2} * node.home().n : kSyncShareDivisor;
  int64_t& paid_at = paid_at_[static_cast<size_t>(use)];
  paid_at = std::max(paid_at, earned - kCreditPortionsMax * portion) + static_cast<int64_t>(bytes) * divisor;
  paid_at = std::min(paid_at, earned + kDebtPortionsMax * portion);
}

void DiskShares::follow_peers(const NodeState& node) {
  if (!node.peers.is_any_disk_slow() || canary("follower_merge_ignored")) return throttles_.clear();
  for (const auto& [number, peer] : node.peers.all())
    if (peer.local && peer.up && peer.merge_steps > 0)
      throttles_.try_emplace(number, node.store.pressure().portion_bytes)
          .first->second.follow(peer.merge_steps, node.store.log_end().value);
    else
      throttles_.erase(number);
}

bool DiskShares::needs_throttled_peer(const NodeState& node, const Members& members) const {
  return needs_slow_peer(node, members, [&](const Peer& peer) {
    const auto at = throttles_.find(peer.node);
    return at != throttles_.end() && at->second.holds_back(node.store.log_end().value);
  });
}

}  // namespace atolldb::region
