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
  finished_[partition.id] = {running.from, now, now, held_for, now + held_for};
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
    const auto is_same = [partition = id, from = finished.from](const Wanted& w) {
      return w.partition == partition && w.from == from;
    };
    const auto running = pulls_.find(id);
    const bool is_asked = (running != pulls_.end() && running->second.from == finished.from) ||
                          std::ranges::any_of(queue_, is_same);
    if (now - std::max(finished.at, finished.asked) < node_.clears.sync_refreshed_every ||
        paused_.contains(id) || peer == nullptr || !peer->up || !has_feature(*peer, Feature::resumed_syncs) ||
        is_asked || canary("finished_not_refreshed"))
      continue;
    finished.asked = now;
    queue_.insert(queue_.begin(), {.partition = id, .from = finished.from, .lost = true, .is_refresh = true});
  }
}

bool Exchanges::needs_log(const Running& running, const Partition& partition) const {
  return running.lost || partition.staging.staged() >= kLongSyncChunks ||
         (!is_near(running.from) && node_.present.size() > 2);
}

// Any replica in the sender's region may have to resume the sync, and any replica in this region may
// coordinate when the stream takes over.
void Exchanges::add_need(PartitionId id, std::optional<NodeNumber> from, Needs& needs) const {
  const Partition& partition = *wake_(id);
  crdt::DotSet clock = crdt::join(partition.data().clock(), partition.staging.clock());
  if (const ResumePoint* point = partition.staging.resume_point()) clock.join(point->delivered);
  std::set<NodeNumber> holders;
  for (const NodeNumber replica : partition.members().all()) holders.insert(replica);
  if (from && !is_near(*from) && node_.is_present(node_.region_of(*from)))
    for (const NodeNumber replica : node_.rings.replicas(node_.region_of(*from), id)) holders.insert(replica);
  if (from) holders.insert(*from);
  for (const NodeNumber holder : holders) needs[holder].partitions.emplace_back(id, clock);
}

void Exchanges::send_needs(const Needs& needs) {
  for (const auto& [holder, message] : needs) {
    const Peer* peer = node_.peers.find(holder);
    if (peer == nullptr || !peer->up || !has_feature(*peer, Feature::resumed_syncs)) continue;
    work_.out.send(holder, message);
    if (!message.partitions.empty()) holders_.insert(holder);
  }
}

void Exchanges::tell_need(PartitionId partition, NodeNumber from) {
  Needs needs;
  add_need(partition, from, needs);
  for (auto& [holder, message] : needs) message.is_addition = true;
  send_needs(needs);
}

// A node asks for nothing in partitions that have long made no progress.
void Exchanges::tell_needs() {
  const Instant now = node_.now.monotonic;
  Needs needs;
  for (const auto& [id, finished] : finished_)
    if (now - finished.at < std::max(node_.clears.sync_resumed_within, finished.held_for))
      add_need(id, finished.from, needs);
  if (meter_.stalled_for(now) < node_.clears.sync_resumed_within) {
    for (const auto& [id, since] : paused_) add_need(id, wake_(id)->staging.resume_point()->from, needs);
    for (const auto& [id, running] : pulls_)
      if (needs_log(running, *wake_(id))) add_need(id, running.from, needs);
    // After its restart, a recovering node pulls its finished partitions again.
    for (const Wanted& wanted : queue_)
      if (wanted.lost && node_.peers.up(wanted.from) && !finished_.contains(wanted.partition) &&
          !wake_(wanted.partition)->data().clock().empty())
        add_need(wanted.partition, wanted.from, needs);
    for (const PartitionId id : applying_)
      if (!pulls_.contains(id)) add_need(id, std::nullopt, needs);
  }
  for (const NodeNumber former : std::exchange(holders_, {})) needs.try_emplace(former);
  send_needs(needs);
}

}  // namespace atolldb::region
