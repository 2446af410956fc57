#include "region/core/coordinator/received_watermarks.h"

#include <map>
#include <vector>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr Duration kTellCoveredEvery = Duration::millis(100), kLogCoveredEvery = Duration::seconds(1);

// One round gives all partitions of its node the same watermark, so there are few different watermarks.
using PartitionsByWatermark = std::map<std::pair<RegionId, crdt::Hlc>, std::vector<PartitionId>>;

std::vector<SharedWatermark> list_watermarks(PartitionsByWatermark&& all) {
  std::vector<SharedWatermark> out;
  out.reserve(all.size());
  for (auto& [watermark, ids] : all) out.push_back({watermark.first, watermark.second, std::move(ids)});
  return out;
}
}  // namespace

void ReceivedWatermarks::tick() {
  const Instant now = node_.now.monotonic;
  if ((!untold_.empty() || work_.sessions.has_untold()) && now >= next_tell_) tell_followers();
  // A node that is about to stop cannot wait for the next second.
  if ((now >= next_log_ || node_.leaving) && !node_.own.joining && node_.store.has_room() &&
      node_.compatibility.allows(Feature::node_watermarks))
    log();
}

// Returns the latest watermarks whose updates the follower has acknowledged, if there are new ones.
ReceivedWatermarks::ByRegion ReceivedWatermarks::take_reached(const Partition& partition,
                                                              const Follower& follower,
                                                              std::optional<Moment>& awaited) {
  const crdt::DotSet& acked = follower.stream.acked();
  if (acked.covers(partition.data().clock()) || canary("watermark_outruns_data"))
    return partition.remote.covered();
  if (awaited && (!acked.covers(awaited->clock) || canary("busy_follower_stays_untold"))) return {};
  std::optional<Moment> reached =
      std::exchange(awaited, Moment{partition.data().clock(), partition.remote.covered()});
  return reached ? std::move(reached->watermarks) : ByRegion();
}

// A follower that is down counts as untold again with the complete Progress that follows its return.
void ReceivedWatermarks::tell_followers() {
  next_tell_ = node_.now.monotonic + kTellCoveredEvery;
  for (const PartitionId id : work_.sessions.take_untold())
    if (const Coordinator* coordinator = coordinators_.peek(id);
        coordinator != nullptr && !canary("followers_lack_watermarks"))
      for (const Follower& follower : coordinator->term().quorum.followers())
        untold_.try_emplace({id, follower.node});
  std::map<NodeNumber, PartitionsByWatermark> news;
  for (auto at = untold_.begin(); at != untold_.end();) {
    const auto [id, replica] = at->first;
    const Coordinator* coordinator = coordinators_.peek(id);
    const Follower* follower = coordinator != nullptr ? coordinator->term().quorum.find(replica) : nullptr;
    bool is_done = follower == nullptr || !node_.peers.up(replica);
    if (!is_done && node_.peers.votes(replica)) {
      const Partition& partition = coordinator->term().partition;
      const ByRegion reached = take_reached(partition, *follower, at->second);
      for (const auto& [region, stamp] : reached) news[replica][{region, stamp}].push_back(id);
      is_done = reached == partition.remote.covered();
    }
    at = is_done ? untold_.erase(at) : std::next(at);
  }
  for (auto& [replica, all] : news) work_.out.send(replica, Covered{list_watermarks(std::move(all))});
}

void ReceivedWatermarks::log() {
  next_log_ = node_.now.monotonic + kLogCoveredEvery;
  PartitionsByWatermark all;
  for (const auto& [id, partition] : partitions_.all()) {
    if (!partition->remote.take_unlogged() || canary("watermarks_not_logged")) continue;
    partition->note_changed();  // The checkpoint that replaces this record has to keep the watermarks.
    for (const auto& [region, stamp] : partition->remote.covered()) all[{region, stamp}].push_back(id);
  }
  if (!all.empty())
    journal_.commit_hearsay({.records = {to_bytes(CoveredRecord{list_watermarks(std::move(all))})}});
}

}  // namespace atolldb::region
