#include "region/core/coordinator/catch_up_watch.h"

#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
// A lag of at most this size keeps no node busy, however old it is.
constexpr uint64_t kHarmlessBytes = 4U << 10;

// Returns the partitions of the active coordinators of which `peer` is a replica, and for which `lags` holds.
template <typename Lags>
std::vector<PartitionId> find_lagging(const Coordinators& coordinators, NodeNumber peer, const Lags& lags) {
  std::vector<PartitionId> found;
  coordinators.each([&](const Coordinator& coordinator) {
    if (!coordinator.active() || coordinator.deposed()) return;
    const Follower* follower = coordinator.term().quorum.find(peer);
    if (follower != nullptr && follower->rings != 0 && lags(coordinator, *follower))
      found.push_back(coordinator.term().partition.id);
  });
  return found;
}
}  // namespace

void CatchUpWatch::note_return(NodeNumber peer) {
  log_end_ = node_.store.log_end();  // The peer needs all updates that it has missed, even the recent ones.
  const auto lags = [](const Coordinator& coordinator, const Follower& follower) {
    return !follower.stream.acked().covers(coordinator.term().partition.data().clock()) &&
           !canary("returned_node_is_current");
  };
  record(peer, find_lagging(coordinators_, peer, lags));
}

void CatchUpWatch::tick_second() {
  // Even a current replica acknowledges a guarded write only after two round trips and a progress report.
  if (node_.now.monotonic < next_count_) return;
  next_count_ = node_.now.monotonic + node_.peers.distance() * 4;
  const storage::LogPosition due = std::exchange(log_end_, node_.store.log_end());
  const auto lags = [&](const Coordinator& coordinator, const Follower& follower) {
    if (canary("catch_up_ends_early")) return false;
    const Backlog& backlog = coordinator.term().partition.backlog;
    const uint64_t oldest = backlog.end() - follower.stream.behind(backlog);
    const bool lacks_much =
        oldest < backlog.end() && backlog.bytes_between(oldest, backlog.end()) > kHarmlessBytes;
    return (lacks_much && backlog.at(oldest).at < due) || !coordinator.nearly_has_all(follower.node);
  };
  for (auto& [number, peer] : peers_.all())
    if (peer.local && fitness_.is_catching_up(number))
      record(number, peer.up ? find_lagging(coordinators_, number, lags) : std::vector<PartitionId>());
}

void CatchUpWatch::record(NodeNumber peer, std::vector<PartitionId> lagging) {
  peers_.find(peer)->lagging_partitions = static_cast<uint32_t>(lagging.size());
  lagging_[peer] = std::move(lagging);
}

std::vector<PartitionId> CatchUpWatch::lagging_partitions(NodeNumber peer) const {
  const auto found = lagging_.find(peer);
  return found != lagging_.end() ? found->second : std::vector<PartitionId>();
}

}  // namespace atolldb::region
