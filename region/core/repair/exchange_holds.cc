// Asks other nodes to hold their logs for the syncs that this node receives (rule 113), and keeps the
// finished partitions of a recovering node current, so that those logs can move on (rule 114).

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"
#include "region/core/repair/exchange.h"

namespace atolldb::region {

// The stream has to bring the writes that were made during the merge, which takes at most as long as the
// sync.
void Exchanges::note_finished(const Partition& partition, const Running& running) {
  constexpr Duration kHeldAtLeast = Duration::seconds(5);
  if (!running.lost && running.chunks < kLongSyncChunks) return;
  const Instant now = node_.now.monotonic;
  const Duration held_for = std::max(kHeldAtLeast, now - running.began);
  finished_[partition.id] = {running.from, now, held_for, now + held_for};
}

// A recovering node acknowledges nothing, so no stream reaches it. Refreshes go before all other pulls.
void Exchanges::refresh_finished() {
  const Instant now = node_.now.monotonic;
  if (node_.own.standing != Standing::lost) {
    std::erase_if(finished_, [&](const auto& one) { return now > one.second.held_until; });
    std::erase_if(queue_, [](const Wanted& wanted) { return wanted.is_refresh; });
    return;
  }
  for (auto& [id, finished] : finished_) {
    finished.held_until = now + finished.held_for;
    const Peer* peer = node_.peers.find(finished.from);
    if (now - finished.at < node_.clears.sync_refreshed_every || peer == nullptr || !peer->up ||
        !has_feature(*peer, Feature::resumed_syncs) || wanted(id) || canary("finished_not_refreshed"))
      continue;
    finished.at = now;
    queue_.insert(queue_.begin(), {.partition = id, .from = finished.from, .lost = true, .is_refresh = true});
  }
}

bool Exchanges::needs_log(const Running& running, const Partition& partition) const {
  return running.lost || partition.staging.staged() >= kLongSyncChunks ||
         (!is_near(running.from) && node_.present.size() > 2);
}

// Any replica in the sender's region may have to resume the sync, and any replica in this region may
// coordinate when the stream takes over. A node that makes no progress asks for nothing.
void Exchanges::tell_needs() {
  std::map<NodeNumber, SyncNeeds> needs;
  const auto add = [&](PartitionId id, std::optional<NodeNumber> from) {
    const Partition& partition = *wake_(id);
    crdt::DotSet clock = crdt::join(partition.data().clock(), partition.staging.clock());
    if (const ResumePoint* point = partition.staging.resume_point()) clock.join(point->delivered);
    std::set<NodeNumber> holders;
    for (const NodeNumber replica : partition.members().all()) holders.insert(replica);
    if (from && !is_near(*from) && node_.is_present(node_.region_of(*from)))
      for (const NodeNumber replica : node_.rings.replicas(node_.region_of(*from), id))
        holders.insert(replica);
    if (from) holders.insert(*from);
    for (const NodeNumber holder : holders) needs[holder].partitions.emplace_back(id, clock);
  };
  if (meter_.stalled_for(node_.now.monotonic) < node_.clears.sync_resumed_within) {
    for (const auto& [id, finished] : finished_) add(id, finished.from);
    for (const auto& [id, since] : paused_) add(id, wake_(id)->staging.resume_point()->from);
    for (const auto& [id, running] : pulls_)
      if (needs_log(running, *wake_(id))) add(id, running.from);
    // After its restart, a recovering node pulls its finished partitions again.
    for (const Wanted& wanted : queue_)
      if (wanted.lost && !finished_.contains(wanted.partition) &&
          !wake_(wanted.partition)->data().clock().empty())
        add(wanted.partition, wanted.from);
    for (const PartitionId id : applying_)
      if (!pulls_.contains(id)) add(id, std::nullopt);
  }
  for (const NodeNumber former : std::exchange(holders_, {})) needs.try_emplace(former);
  for (const auto& [holder, message] : needs) {
    const Peer* peer = node_.peers.find(holder);
    if (peer == nullptr || !peer->up || !has_feature(*peer, Feature::resumed_syncs)) continue;
    work_.out.send(holder, message);
    if (!message.partitions.empty()) holders_.insert(holder);
  }
}

}  // namespace atolldb::region
