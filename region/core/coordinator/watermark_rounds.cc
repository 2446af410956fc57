#include "region/core/coordinator/watermark_rounds.h"

#include <map>
#include <vector>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
// Every node makes a round each second while the region answers sessions, so older timestamps are covered.
constexpr uint64_t kRecentTokenMs = 2'000;
// This is well below the time for which one notice keeps the rounds frequent.
constexpr Duration kTokenNoticeEvery = Duration::millis(200);
}  // namespace

void WatermarkRounds::begin(crdt::Hlc stamp) {
  if (!node_.compatibility.allows(Feature::node_watermarks)) return;
  std::vector<PartitionId> ids;
  coordinators_.each([&](Coordinator& coordinator) {
    if (coordinator.active() && !coordinator.deposed() && coordinator.watermarks().may_join_round(stamp))
      ids.push_back(coordinator.term().partition.id);
  });
  if (!partitions_.log_stamp(ids, stamp)) return;
  std::map<NodeNumber, RaiseAll> asks;
  for (const PartitionId id : ids) {
    Coordinator& coordinator = *coordinators_.wake(id);
    coordinator.watermarks().join_round(stamp);
    for (const Follower& follower : coordinator.term().quorum.followers())
      if (node_.peers.up(follower.node))
        asks.try_emplace(follower.node, RaiseAll{stamp, {}})
            .first->second.epochs.emplace_back(id, coordinator.epoch());
  }
  for (const auto& [follower, ask] : asks) work_.out.send(follower, ask);
}

void WatermarkRounds::note_token(crdt::Hlc stamp) {
  if (!node_.has_other_regions() || stamp.wall_ms() + kRecentTokenMs < node_.data_time_ms() ||
      !node_.compatibility.allows(Feature::node_watermarks))
    return;
  work_.effects.for_streams().tokens = true;
  if (node_.now.monotonic < next_notice_ || canary("token_hurries_one_node")) return;
  next_notice_ = node_.now.monotonic + kTokenNoticeEvery;
  for (const auto& [number, peer] : node_.peers.all())
    if (peer.local && peer.up) work_.out.send(number, TokenIssued{stamp});
}

}  // namespace atolldb::region
