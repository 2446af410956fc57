#include "region/node/quorum_survey.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/state/cut_off.h"

namespace atolldb::node {

namespace {
// The members of a partition can change while the same nodes are absent.
constexpr Duration kCountAgainAfter = Duration::seconds(1);
}  // namespace

QuorumSurvey::Quorums QuorumSurvey::update(bool has_hung_disk) {
  const region::NodeState& state = node_.state();
  std::vector<NodeNumber> absent, full;
  if (region::reports_full_disk(state)) full.push_back(state.self);
  size_t up = 1, silent = 0;
  if (state.own.joining || state.own.standing != region::Standing::vote || has_hung_disk)
    absent.push_back(state.self);
  for (const auto& [number, peer] : state.peers.all()) {
    if (!peer.local) continue;
    ++(peer.up ? up : silent);
    const bool hangs = peer.health.has_hung_disk && !canary("hung_disk_counts");
    if (!peer.up || !state.peers.votes(number) || hangs) absent.push_back(number);
    if (peer.disk_full) full.push_back(number);
  }
  std::ranges::sort(absent);
  std::ranges::sort(full);
  if (absent != absent_ || full != full_ || state.now.monotonic - counted_at_ >= kCountAgainAfter) {
    absent_ = std::move(absent);
    full_ = std::move(full);
    count_partitions();
  }
  quorums_.is_in_minority = up < silent;
  return quorums_;
}

// While a partition moves, its replicas know which rings count. Other nodes assume the better ring.
void QuorumSurvey::count_partitions() {
  const region::NodeState& state = node_.state();
  counted_at_ = state.now.monotonic;
  quorums_ = {};
  if (absent_.empty() && full_.empty()) return;
  quorums_.lacks_all = true;
  const auto serves_fully = [this](const region::RingMembers& ring) {
    return has_replicas(ring, std::max(ring.r, ring.promises())) && has_replicas(ring, ring.w, true);
  };
  const auto serves_partly = [this](const region::RingMembers& ring) {
    return has_replicas(ring, std::min(ring.r, ring.w));
  };
  for (uint32_t p = 0; p < state.topology.placement.partitions; ++p) {
    const PartitionId id{static_cast<uint16_t>(p)};
    if (!state.rings.moves(id)) {
      quorums_.lacks_some |= !serves_fully(state.rings.target(id));
      quorums_.lacks_all &= !serves_partly(state.rings.target(id));
    } else if (const auto held = node_.partitions().find(id);
               held != node_.partitions().end() && held->second->is_member()) {
      quorums_.lacks_some |= !std::ranges::all_of(held->second->members().rings(), serves_fully);
      quorums_.lacks_all &= !std::ranges::all_of(held->second->members().rings(), serves_partly);
    } else {
      const region::Members both = state.rings.members(id, 2 * state.rings.change() - 1);
      quorums_.lacks_some |= std::ranges::none_of(both.rings(), serves_fully);
      quorums_.lacks_all &= std::ranges::none_of(both.rings(), serves_partly);
    }
  }
}

bool QuorumSurvey::has_replicas(const region::RingMembers& ring, uint32_t needed, bool for_writes) const {
  const auto counts = [&](NodeNumber node) {
    return ring.counts(node) && !std::ranges::binary_search(absent_, node) &&
           !(for_writes && std::ranges::binary_search(full_, node));
  };
  return std::ranges::count_if(ring.nodes, counts) >= std::min(needed, ring.running());
}

}  // namespace atolldb::node
