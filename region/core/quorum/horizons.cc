#include "region/core/quorum/horizons.h"

#include <algorithm>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
bool asks_only_some() { return canary(Canary::horizon_by_some); }
}  // namespace

// The answer needs promises from all replicas, so that no unknown update of an earlier coordinator can
// appear. All replicas must also have acknowledged `seen`, because each may later write with W = 1 (rule 35).
std::optional<Horizon> Horizons::report(const crdt::DotSet& seen) {
  if (!quorum_.has_all_promises() && !asks_only_some()) return std::nullopt;
  if (!seen_by_all().covers(seen)) return std::nullopt;
  return Horizon{partition_.id, seen, partition_.data().clock(), confirm_revision()};
}

// Returns the latest topology revision that declared a region dead, if all replicas have voted for this epoch
// under that revision. Such replicas refuse the dead region's nodes, and no later coordinator has given them
// updates of those nodes. Otherwise returns 0, and asks the remaining replicas to vote.
uint64_t Horizons::confirm_revision() {
  uint64_t latest = 0;
  for (const topology::RegionState& state : node_.revision.regions)
    if (state.given_up) latest = std::max(latest, state.left_in);
  if (latest == 0 || partition_.staging.complete() || partition_.promised() != epoch_) return 0;
  bool is_confirmed = true;
  for (const Follower& follower : quorum_.followers()) {
    if (follower.rings == 0 || follower.voted >= std::optional(latest)) continue;
    is_confirmed = false;
    if (node_.peers.up(follower.node)) work_.out.send(follower.node, Confirm{0, {{partition_.id, epoch_}}});
  }
  return is_confirmed ? latest : 0;
}

crdt::DotSet Horizons::seen_by_all() const {
  crdt::DotSet seen = partition_.commits.committed();
  if (!asks_only_some() && !canary(Canary::horizon_without_acks)) seen.intersect(quorum_.held_by_all());
  return seen;
}

// A removed region cannot answer, so no round begins until the other regions have the same updates from it.
void Horizons::begin() {
  if (std::ranges::count(node_.revision.regions, topology::RegionStep::levelling,
                         &topology::RegionState::step) > 0)
    return;
  const auto own = report(seen_by_all());
  if (!own) return;
  round_ = std::make_unique<Round>(
      Round{*own, {}, node_.now.monotonic, node_.present, node_.compatibility.allows(Feature::whole_totals)});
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
      if (node_.peers.up(replica)) work_.out.send(replica, AskHorizon{partition_.id, round_->found.seen});
  }
  finish();
}

void Horizons::on_answer(RegionId region, const Horizon& answer) {
  if (!round_ || round_->regions != node_.present || !answer.seen.covers(round_->found.seen)) return;
  const auto at = round_->answered.find(region);
  if (at == round_->answered.end() || at->second) return;
  at->second = true;
  round_->found.issued.join(answer.issued);
  round_->found.revision = std::min(round_->found.revision, answer.revision);
  finish();
}

void Horizons::finish() {
  const auto has_answered = [](const auto& one) { return one.second; };
  if (!std::ranges::all_of(round_->answered, has_answered)) return;
  const Horizon found = round_->found;
  if (!partition_.note_horizon(found.seen, found.issued, partition_.commits.committed())) return;
  if (round_->lets_totals_fold) partition_.data().note_stable_floors(crdt::floors_of(found.seen));
  round_.reset();
  partition_.retire_given_up(found.revision, found.issued);
  for (const Follower& follower : quorum_.followers())
    if (node_.peers.up(follower.node)) work_.out.send(follower.node, found);
}

}  // namespace atolldb::region
