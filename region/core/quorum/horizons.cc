#include "region/core/quorum/horizons.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/replica/transaction_record.h"

namespace atolldb::region {

namespace {
bool asks_only_some() { return canary("horizon_by_some"); }
bool ignores_absent_nodes() { return canary("fence_ignores_excluded_node"); }

// A hint outlives the disk of the replica that has made its write, so the promises of the replicas say
// nothing about that write. Each node of the region has to say that it has no hints, after the latest return
// of any such node.
bool may_have_hints(const Term& term) {
  if (canary("fence_ignores_hints") || ignores_absent_nodes()) return false;
  Instant returned{INT64_MIN}, heard = Instant::never();
  for (const auto& [number, peer] : term.node.peers.all()) {
    if (!peer.local) continue;
    if (!peer.up || peer.hint_bytes > 0) return true;
    returned = std::max(returned, peer.up_since);
    heard = std::min(heard, peer.heard);
  }
  return term.work.hint_bytes > 0 || heard < returned;
}
}  // namespace

// The answer needs promises from all replicas, so that no unknown update of an earlier coordinator can
// appear. All replicas must also have acknowledged `seen`, because each may later write with W = 1 (rule 35).
std::optional<Horizon> Horizons::report(const crdt::DotSet& seen) {
  if (!term_.quorum.has_all_promises() && !asks_only_some()) return std::nullopt;
  if (!seen_by_all().covers(seen)) return std::nullopt;
  // The prepared update of a departed region may still be applied, as a concurrent write (rule 117).
  if (has_departed_records(term_.node, term_.partition)) return std::nullopt;
  crdt::DotSet issued = term_.partition.data().clock();
  for (const auto& [dot, write] : term_.partition.conditional.pending()) issued.insert(dot);
  for (const Dot& dot : term_.reserved_dots) issued.insert(dot);
  // A fence proves that all nodes read `ends_fences`.
  const bool ends_fences = !term_.partition.data().fences().empty() && !may_have_hints(term_);
  return Horizon{term_.partition.id, seen, std::move(issued), confirm_revision(), ends_fences};
}

// Returns the latest topology revision that declared a region dead, if all replicas have voted for this epoch
// under that revision. Such replicas refuse the dead region's nodes, and no later coordinator has given them
// updates of those nodes. Otherwise returns 0, and asks the remaining replicas to vote.
uint64_t Horizons::confirm_revision() {
  uint64_t latest = 0;
  for (const topology::RegionState& state : term_.node.revision.regions)
    if (state.given_up) latest = std::max(latest, state.left_in);
  if (latest == 0 || term_.partition.staging.complete() || term_.partition.promised() != term_.epoch)
    return 0;
  bool is_confirmed = true;
  for (const Follower& follower : term_.quorum.followers()) {
    if (follower.rings == 0 || follower.voted >= std::optional(latest)) continue;
    is_confirmed = false;
    if (term_.node.peers.up(follower.node))
      term_.work.out.send(follower.node, Confirm{0, {{term_.partition.id, term_.epoch}}});
  }
  return is_confirmed ? latest : 0;
}

crdt::DotSet Horizons::seen_by_all() const {
  crdt::DotSet seen = term_.partition.commits.committed();
  if (!asks_only_some() && !canary("horizon_without_acks")) seen.intersect(term_.quorum.held_by_all());
  return seen;
}

// A removed region cannot answer, so no round begins until the other regions have the same updates from it.
void Horizons::begin() {
  if (std::ranges::count(term_.node.revision.regions, topology::RegionStep::levelling,
                         &topology::RegionState::step) > 0)
    return;
  const auto own = report(seen_by_all());
  if (!own) return;
  round_ = std::make_unique<Round>(Round{*own,
                                         {},
                                         term_.now(),
                                         term_.node.present,
                                         term_.node.compatibility.allows(Feature::whole_totals),
                                         !term_.node.revision.excludes_nodes()});
  for (const RegionId region : term_.node.present)
    if (region != term_.node.region) round_->answered[region] = false;
}

void Horizons::advance() {
  if (round_ && (term_.now() - round_->began > kPatience || round_->regions != term_.node.present))
    round_.reset();
  if (!round_) begin();
  if (!round_) return;
  for (const auto& [region, has_answered] : round_->answered) {
    if (has_answered) continue;
    for (const NodeNumber replica : term_.node.rings.replicas(region, term_.partition.id))
      if (term_.node.peers.up(replica))
        term_.work.out.send(replica, AskHorizon{term_.partition.id, round_->found.seen});
  }
  finish();
}

void Horizons::on_answer(RegionId region, const Horizon& answer) {
  if (!round_ || round_->regions != term_.node.present || !answer.seen.covers(round_->found.seen)) return;
  const auto at = round_->answered.find(region);
  if (at == round_->answered.end() || at->second) return;
  at->second = true;
  round_->found.issued.join(answer.issued);
  round_->found.revision = std::min(round_->found.revision, answer.revision);
  round_->found.ends_fences = round_->found.ends_fences && answer.ends_fences;
  finish();
}

void Horizons::finish() {
  if (canary("fence_needs_no_horizon")) {
    term_.horizon = term_.partition.commits.committed();
    term_.horizon_at = term_.now();
    term_.partition.data().note_passed_fences(term_.horizon);
    term_.partition.note_horizon(term_.horizon, {}, term_.horizon);
  }
  const auto has_answered = [](const auto& one) { return one.second; };
  if (!std::ranges::all_of(round_->answered, has_answered)) return;
  Horizon found = round_->found;
  if (!term_.partition.note_horizon(found.seen, found.issued, term_.partition.commits.committed())) return;
  if (round_->lets_totals_fold) term_.partition.data().note_stable_floors(crdt::floors_of(found.seen));
  const bool has_all_nodes = round_->began_with_all_nodes && !term_.node.revision.excludes_nodes();
  round_.reset();
  // Fences use this horizon. A node that is out of its ring may still return with weak writes (rule 41).
  if (has_all_nodes || ignores_absent_nodes()) {
    term_.horizon = found.seen;
    term_.horizon_at = term_.now();
  } else {
    found.ends_fences = false;
  }
  // A committed conditional write may still have to be merged.
  if (found.ends_fences && term_.partition.data().clock().covers(found.issued))
    term_.partition.data().note_passed_fences(found.seen);
  term_.partition.retire_given_up(found.revision, found.issued);
  for (const Follower& follower : term_.quorum.followers())
    if (term_.node.peers.up(follower.node)) term_.work.out.send(follower.node, found);
}

}  // namespace atolldb::region
