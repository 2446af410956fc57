// Decides which syncs a coordinator leaves to its followers, and is the followers' side of that (rule 51).

#include "crdt/base/canary.h"
#include "region/core/coordinator/coordinator.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/exchange_cursor.h"

namespace atolldb::region {

// A postponed sync counts as delegated, because the coordinator must not pull it either.
bool Exchanges::is_delegated(PartitionId id) const {
  const Partition* partition = node_.topology.placement.by_slots ? wake_(id) : nullptr;
  Coordinator* coordinator = partition != nullptr ? partition->coordinator() : nullptr;
  return coordinator != nullptr && !coordinator->deposed() &&
         (coordinator->delegation().is_running() || postponed_for(*partition) > Duration{});
}

// Requires: is_delegated().
void Exchanges::redirect_delegation(PartitionId partition, NodeNumber source) {
  if (!is_near(source)) wake_(partition)->coordinator()->delegation().on_offer(source);
}

Duration Exchanges::postponed_for(const Partition& partition) const {
  const auto at = postponed_.find(partition.id);
  Coordinator* coordinator = partition.coordinator();
  if (at == postponed_.end() || partition.data().clock().covers(at->second.clock) || coordinator == nullptr ||
      !coordinator->delegation().is_worth_waiting())
    return {};
  return std::max(Duration{}, at->second.until - node_.now.monotonic);
}

// The region shows older data meanwhile, which pays only if requests would wait for about a second or more.
bool Exchanges::try_postpone(const Partition& partition, const Chunk& chunk) {
  constexpr size_t kTimesAsLong = 8;
  if (!partition.coordinator()->delegation().is_worth_waiting() ||
      !is_long_sync(partition, chunk, kTimesAsLong))
    return false;
  Postponed& postponed = postponed_[partition.id];
  if (partition.data().clock().covers(postponed.clock) || canary("sync_postponed_for_ever")) {
    postponed = {chunk.clock, node_.now.monotonic + node_.clears.sync_postponed_max};
    node_.note(LogLevel::warn,
               "a long sync waits for more replicas partition=" + std::to_string(raw(partition.id)));
  }
  return postponed_for(partition) > Duration{};
}

// Extrapolates the number of chunks from the leaves that they have covered, so that few are fetched in vain.
// A few chunks can also take long, if they delete many of this replica's rows.
bool Exchanges::is_long_sync(const Partition& partition, const Chunk& chunk, size_t factor) const {
  constexpr uint64_t kOwnBytesMax = 32U << 20;
  const crdt::Leaves differing = ~crdt::leaves_of(chunk.equal);
  const auto own = held_.sizes.find(partition.id);
  if (own != held_.sizes.end() && own->second.bytes / kTreeLeaves * differing.count() > factor * kOwnBytesMax)
    return true;
  size_t chunks = partition.staging.staged() + size_t{1};
  if (is(kRows, chunk.cursor) && is(kRows, chunk.next)) {
    const uint32_t reached = partition.data().digests().leaf_at(chunk.next.substr(1));
    chunks += chunks * (differing >> (reached + 1)).count() /
              std::max<size_t>(1, (differing << (kTreeLeaves - 1 - reached)).count());
  }
  return chunks > factor * node_.clears.own_sync_chunks_max;
}

// Only a cluster with slots has large partitions by design, and all its nodes know the messages.
bool Exchanges::try_delegate(Partition& partition, NodeNumber from, const Chunk& chunk) {
  Coordinator* coordinator = partition.coordinator();
  if (!node_.topology.placement.by_slots || coordinator == nullptr || coordinator->deposed() ||
      !node_.store.has_reserve() || !is_long_sync(partition, chunk) ||
      partition.data().clock().covers(chunk.clock) ||  // The sync consists of deltas (rule 114).
      !(coordinator->delegation().begin(from, chunk.clock) || try_postpone(partition, chunk)))
    return false;
  storage::Batch batch;
  abandon(partition.id, batch);
  if (!batch.empty()) journal_.commit_from_reserve(std::move(batch));
  return true;
}

void Exchanges::on_ask(NodeNumber from, const AskSync& ask, const Partition& partition) {
  const auto is_busy = [&] {
    return wanted(partition.id) || (partition.staging.any() && !paused_.contains(partition.id));
  };
  const Peer* source = node_.peers.find(ask.source);
  if (!ask.lacks.empty() && source != nullptr && source->up && !is_busy())
    want(partition.id, ask.source, false, ask.lacks);
  work_.out.send(from, SyncState{partition.id, ask.epoch, partition.data().clock(), is_busy(), progress_});
}

}  // namespace atolldb::region
