#include "region/core/replica/received_watermarks.h"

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
  if (!untold_.empty() && now >= next_tell_) tell_followers();
  // A node that is about to stop cannot wait for the next second.
  if ((now >= next_log_ || node_.leaving) && !node_.own.joining && node_.store.has_room() &&
      node_.compatibility.allows(Feature::node_watermarks))
    log();
}

// A follower that is down gets the watermarks with a complete Progress when it is back.
void ReceivedWatermarks::tell_followers() {
  next_tell_ = node_.now.monotonic + kTellCoveredEvery;
  std::map<NodeNumber, PartitionsByWatermark> news;
  for (const auto& [id, region] : std::exchange(untold_, {})) {
    const Partition& partition = *partitions_.peek(id);
    for (const NodeNumber replica : partition.members().all())
      if (replica != node_.self && node_.peers.up(replica) && !canary("followers_lack_watermarks"))
        news[replica][{region, partition.remote.covered_of(region)}].push_back(id);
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
