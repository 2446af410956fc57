#include "region/core/routing/known_coordinators.h"

#include <algorithm>
#include <utility>
#include <vector>

namespace atolldb::region {

namespace {
// A node that has come back a moment ago may come and go: it is asked last.
constexpr Duration kSteadyAfter = Duration::seconds(10);
}  // namespace

Epoch KnownCoordinators::highest(PartitionId partition) const {
  const Partition* mine = partition_(partition);
  return mine != nullptr ? mine->highest() : Epoch{};
}

std::optional<NodeNumber> KnownCoordinators::next_to_ask(PartitionId partition) const {
  return choose(partition, known(partition).in_vain);
}

// Leaves out the first `passed` candidates.
std::optional<NodeNumber> KnownCoordinators::choose(PartitionId partition, size_t passed) const {
  const Epoch highest = this->highest(partition);
  const Known& told = known(partition);
  if (told.named_at == highest && node_.peers.up(told.named)) return told.named;
  std::vector<NodeNumber> before;
  const auto is_next = [&](NodeNumber node, bool has_to_vote) {
    const Peer* peer = node_.peers.find(node);
    if (peer == nullptr || !peer->up || peer->leaving || (has_to_vote && !peer->vote)) return false;
    if (std::ranges::count(before, node) > 0) return false;
    if (before.size() == passed) return true;
    before.push_back(node);
    return false;
  };
  if (is_next(highest.node, false)) return highest.node;
  const auto is_steady = [&](NodeNumber node) {
    const Peer* peer = node_.peers.find(node);
    return peer != nullptr && node_.now.monotonic - peer->up_since > kSteadyAfter;
  };
  for (const NodeNumber replica : node_.replicas(partition))
    if (is_steady(replica) && is_next(replica, true)) return replica;
  for (const NodeNumber replica : node_.replicas(partition))
    if (is_next(replica, true)) return replica;
  if (before.empty()) return std::nullopt;
  return before[passed % before.size()];
}

void KnownCoordinators::note_named(PartitionId partition, NodeNumber coordinator, bool in_vain) {
  Known& known = known_[raw(partition)];
  known.named = coordinator == node_.self ? NodeNumber{} : coordinator;
  known.named_at = highest(partition);
  if (in_vain && raw(known.named) == 0) ++known.in_vain;
}

bool KnownCoordinators::note_served(PartitionId partition, NodeNumber by) {
  if (known(partition).in_vain == 0) return false;
  Known& known = known_[raw(partition)];
  known.in_vain = 0;
  known.named = by;
  known.named_at = highest(partition);
  return true;
}

void KnownCoordinators::note_down(NodeNumber node) {
  for (Known& known : known_)
    if (known.named == node) known.named = {};
}

void KnownCoordinators::note_term(PartitionId partition, const Response& response) {
  if (response.epoch.number == 0) return;
  Known& known = known_[raw(partition)];
  known.epoch = response.epoch;
  known.stamp_ms = response.stamp_ms;
  known.stamp_heard = node_.now.monotonic;
}

uint64_t KnownCoordinators::time_at_coordinator(PartitionId partition) const {
  constexpr Duration kStampCountsFor = Duration::seconds(10);
  const Known& told = known(partition);
  if (const Duration age = node_.now.monotonic - told.stamp_heard; age < kStampCountsFor)
    return told.stamp_ms + static_cast<uint64_t>(age.as_millis());
  const Partition* mine = partition_(partition);
  return std::max(node_.data_time_ms(), mine != nullptr ? mine->present_ms() : 0);
}

RequestId KnownCoordinators::make_id(PartitionId partition, bool told_only) {
  const Known& told = known(partition);
  RequestId id{node_.region, told.epoch, told.stamp_ms, 0};
  if (const Partition* mine = partition_(partition)) {
    if (!told_only) id.epoch = std::max(id.epoch, mine->highest());
    id.made_ms = std::max(id.made_ms, mine->present_ms());
  }
  id.nonce = work_.prng.next();
  return id;
}

}  // namespace atolldb::region
