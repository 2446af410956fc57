#include "region/core/coordinator/horizons.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::region {

// With the promises of all replicas, nothing can come to light that an earlier coordinator has issued.
std::optional<crdt::DotSet> Horizons::issued_without(const crdt::DotSet& seen) const {
  if (!quorum_.has_all_promises() && !canary(Canary::horizon_by_some)) return std::nullopt;
  if (!partition_.settled().covers(seen)) return std::nullopt;
  return partition_.data().clock();
}

// A departed region cannot answer. The others answer for it once they all have the same updates of it.
void Horizons::begin() {
  if (std::ranges::count(node_.revision.regions, topology::RegionStep::levelling,
                         &topology::RegionState::step) > 0)
    return;
  const crdt::DotSet& settled = partition_.settled();
  const auto issued = issued_without(settled);
  if (!issued) return;
  round_ = std::make_unique<Round>(Round{settled, *issued, {}, node_.now.monotonic, node_.present});
  for (const RegionId region : node_.present)
    if (region != node_.region) round_->answered[region] = false;
}

void Horizons::advance() {
  if (round_ && (node_.now.monotonic - round_->began > kPatience || round_->regions != node_.present))
    round_.reset();
  if (!round_) begin();
  if (!round_) return;
  for (const auto& [region, has_answered] : round_->answered) {
    if (has_answered) continue;
    for (const NodeNumber replica : node_.rings.replicas(region, partition_.id))
      if (node_.peers.up(replica)) work_.out.send(replica, AskHorizon{partition_.id, round_->seen});
  }
  finish();
}

void Horizons::on_answer(RegionId region, const Horizon& answer) {
  if (!round_ || round_->regions != node_.present || !answer.seen.covers(round_->seen)) return;
  const auto at = round_->answered.find(region);
  if (at == round_->answered.end() || at->second) return;
  at->second = true;
  round_->issued.join(answer.issued);
  finish();
}

void Horizons::finish() {
  const auto has_answered = [](const auto& one) { return one.second; };
  if (!std::ranges::all_of(round_->answered, has_answered)) return;
  const Horizon found{partition_.id, round_->seen, round_->issued};
  if (!partition_.note_horizon(found.seen, found.issued, partition_.settled())) return;
  round_.reset();
  for (const Follower& follower : quorum_.followers())
    if (node_.peers.up(follower.node)) work_.out.send(follower.node, found);
}

}  // namespace atolldb::region
