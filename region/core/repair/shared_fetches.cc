#include "region/core/repair/shared_fetches.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr Duration kAskFetchEvery = Duration::millis(200);
constexpr Duration kFetchPatience = Duration::seconds(10);
constexpr uint32_t kLocalCopiesMax = 2;  // The first copy may have begun before the fetch ended.
}  // namespace

std::optional<NodeNumber> SharedFetches::fetcher(const Partition& partition, const Copy& copy) const {
  if (fetches_.contains(partition.id) || node_.rings.moves(partition.id) || canary("every_replica_fetches"))
    return std::nullopt;
  for (const NodeNumber replica : partition.members().all()) {
    if (replica == node_.self) break;
    const Peer* peer = node_.peers.find(replica);
    if (peer != nullptr && peer->up && has_feature(*peer, Feature::streamed_syncs) &&
        !copy.passed.contains(replica))
      return replica;
  }
  return std::nullopt;
}

void SharedFetches::begin_fetch(const Partition& partition) {
  const auto [fetch, is_new] = fetches_.try_emplace(partition.id);
  // A sync that is already under way may be older than the present processes.
  if (!is_new || exchanges_.wanted_from_afar(partition.id)) return;
  for (const NodeNumber replica : partition.members().all())
    if (const Peer* peer = node_.peers.find(replica)) fetch->second.processes[replica] = peer->speaks;
}

SharedFetches::Outcome SharedFetches::advance(const Partition& partition) {
  const Instant now = node_.now.monotonic;
  Copy& copy = copies_[partition.id];
  const std::optional<NodeNumber> replica = fetcher(partition, copy);
  if (!replica) {
    begin_fetch(partition);
    return {.must_fetch = true};
  }
  Wait& wait = copy.wait;
  if (wait.replica != *replica) wait = {.replica = *replica, .progressed = now};
  if (wait.result && (partition.data().clock().covers(wait.result->clock) || canary("fetch_not_copied"))) {
    copy.passed.insert(*replica);
    return {.sources = wait.result->sources, .covered = wait.result->covered};
  }
  if (wait.result && std::exchange(wait.progress, exchanges_.progress()) != exchanges_.progress())
    wait.progressed = now;
  if ((now - wait.progressed > kFetchPatience && !canary("stuck_fetcher_awaited")) ||
      wait.copies >= kLocalCopiesMax) {
    copy.passed.insert(*replica);
  } else if (wait.result) {
    exchanges_.want(partition.id, *replica, true);
  } else if (now - wait.asked >= kAskFetchEvery) {
    wait.asked = now;
    work_.out.send(*replica, AskFetch{partition.id, node_.own.random});
  }
  return {};
}

void SharedFetches::on_pulled(const Partition& partition, const Exchanges::Pulled& pulled) {
  if (const auto copy = copies_.find(partition.id); copy != copies_.end())
    if (Wait& wait = copy->second.wait; wait.result && wait.replica == pulled.from) ++wait.copies;
  const auto fetch = fetches_.find(partition.id);
  if (fetch == fetches_.end() || !pulled.vote || node_.region_of(pulled.from) == node_.region) return;
  fetch->second.sources.insert(pulled.from);
  fetch->second.clock.join(partition.data().clock());
  fetch->second.covered = std::max(fetch->second.covered, pulled.covered);
}

// Even a fetch that does not count for the asker is worth copying, because the asker's own sync then brings
// only the differences.
void SharedFetches::on_ask(NodeNumber from, const AskFetch& ask, const Partition& partition,
                           bool is_fetching) {
  FetchState state{partition.id, ask.process, is_fetching, exchanges_.progress()};
  if (!is_fetching) state.clock = partition.data().clock();
  if (const auto at = fetches_.find(partition.id); at != fetches_.end() && !is_fetching) {
    const Fetch& fetch = at->second;
    const auto known = fetch.processes.find(from);
    if ((known != fetch.processes.end() && known->second == ask.process) || canary("earlier_fetch_counts")) {
      state.sources.assign(fetch.sources.begin(), fetch.sources.end());
      state.clock.join(fetch.clock);
      state.covered = fetch.covered;
    }
  }
  work_.out.send(from, state);
}

// A source answers only a node that has its topology revision (rule 16), so the same is required here.
void SharedFetches::on_state(NodeNumber from, const FetchState& state) {
  const auto at = copies_.find(state.partition);
  if (at == copies_.end() || state.process != node_.own.random) return;
  Wait& wait = at->second.wait;
  if (wait.replica != from || wait.result || node_.peers.find(from)->revision > node_.revision.number) return;
  if (std::exchange(wait.progress, state.progress) != state.progress || !state.is_fetching)
    wait.progressed = node_.now.monotonic;
  if (state.is_fetching) return;
  wait.result = state;
  std::erase_if(wait.result->sources,
                [this](NodeNumber one) { return node_.region_of(one) == node_.region; });
}

void SharedFetches::forget(PartitionId partition) {
  copies_.erase(partition);
  fetches_.erase(partition);
}

void SharedFetches::forget_all() {
  copies_.clear();
  fetches_.clear();
}

}  // namespace atolldb::region
