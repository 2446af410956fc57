#include "region/core/quorum/ring_change.h"

#include <algorithm>
#include <utility>

#include "crdt/base/canary.h"

namespace atolldb::region {

namespace {
constexpr Duration kAskForVotesEvery = Duration::millis(500);
}  // namespace

// Returns whether so many replicas of the ring have voted for this epoch, under `revision` or a later one,
// that the remaining replicas cannot form a read, write or election quorum.
bool RingChange::has_left_behind(const RingMembers& ring, uint64_t revision) const {
  return term_.quorum.left_without(ring, revision) < std::min({ring.r, ring.w, ring.promises()});
}

bool RingChange::has_arrived() const {
  if (!term_.node.rings.moves(term_.partition.id)) return true;
  const std::vector<RingMembers>& rings = term_.quorum.members().rings();
  const RingMembers& target = term_.node.rings.target(term_.partition.id);
  if (rings.size() > 1 || rings.front() != target) return false;
  return stage_of(term_.epoch) == 2 * term_.node.rings.change() ||
         has_left_behind(target, term_.node.revision.began);
}

void RingChange::teach() {
  if (std::exchange(teaches_for_, term_.node.revision.number) == term_.node.revision.number) return;
  // After an aborted change, a remaining learner would hold back the backlog and every horizon.
  const Rings& rings = term_.node.rings;
  term_.quorum.set_learners(rings.moves(term_.partition.id) ? rings.target(term_.partition.id)
                                                            : RingMembers{});
}

// Returns whether the future replicas have nearly caught up, and enough have for the new ring's quorums.
bool RingChange::have_learned() const {
  if (canary("ring_begins_unlearned")) return true;
  const RingMembers& target = term_.node.rings.target(term_.partition.id);
  const auto has_all = [this](NodeNumber node) {
    return node == term_.node.self ||
           (term_.node.peers.up(node) && term_.node.peers.votes(node) && replicator_.nearly_has_all(node));
  };
  const auto is_late = [&](NodeNumber node) {
    return !term_.quorum.members().has(node) && !has_all(node) && !term_.node.rings.excuses(node);
  };
  return std::ranges::none_of(target.nodes, is_late) &&
         std::ranges::count_if(target.nodes, has_all) >= target.alone();
}

std::optional<uint32_t> RingChange::next_stage() const {
  const std::vector<RingMembers>& rings = term_.quorum.members().rings();
  const RingMembers& target = term_.node.rings.target(term_.partition.id);
  const uint32_t last = 2 * term_.node.rings.change();
  if (rings.size() == 1 && rings.front() == target) return std::nullopt;
  if (rings.size() > 1 && canary("way_back_direct")) return last;
  if (stage_of(term_.epoch) + 1 < last) {
    // Future replicas receive only committed updates, so they cannot catch up without a write quorum. An
    // election in the same stage gets a quorum that leaves out the replicas declared dead.
    if (rings.size() == 1 && counts_otherwise() && !term_.quorum.reaches()) return stage_of(term_.epoch);
    return rings.size() > 1 || have_learned() ? std::optional(last - 1) : std::nullopt;
  }
  if (counts_otherwise()) return last - 1;
  const bool is_known = has_left_behind(rings.back(), 0) || canary("old_ring_goes_on");
  const bool is_there =
      term_.quorum.is_in(target, term_.partition.commits.committed()) || canary("ring_begins_without_data");
  return target.has(term_.node.self) && is_known && is_there && has_passed_entered_on() ? std::optional(last)
                                                                                        : std::nullopt;
}

// Returns whether the new ring has logged that this epoch has begun to serve. The new ring must know that,
// because all replicas that confirmed earlier reads may leave (rule 12). The check is skipped if full disks
// keep the coordinator from serving, because the ring change may be the operator's way to get disk space.
bool RingChange::has_passed_entered_on() const {
  if (canary("ring_forgets_entered")) return true;
  if (term_.partition.epochs.has_logged_entered(term_.epoch))
    return term_.quorum.has_entered_in(term_.node.rings.target(term_.partition.id));
  return !term_.verdicts.all_held() &&
         std::ranges::any_of(term_.quorum.followers(), [this](const Follower& follower) {
           return term_.node.peers.find(follower.node)->full;
         });
}

// Returns whether an operator has declared a replica dead since this epoch began.
bool RingChange::counts_otherwise() const {
  const Members now = term_.node.rings.members(term_.partition.id, stage_of(term_.epoch));
  return now.rings().back().silent != term_.quorum.members().rings().back().silent;
}

bool RingChange::is_superseded() const {
  const bool both = term_.quorum.members().rings().size() > 1;
  return (both && stage_of(term_.epoch) + 1 < 2 * term_.node.rings.change()) ||
         (counts_otherwise() && !term_.quorum.reaches());
}

void RingChange::tick() {
  const Instant now = term_.now();
  if (!term_.node.rings.moves(term_.partition.id) || now - votes_asked_ < kAskForVotesEvery) return;
  votes_asked_ = now;
  const bool passes_on =
      term_.quorum.members().rings().size() > 1 && term_.partition.epochs.has_logged_entered(term_.epoch);
  for (const Follower& follower : term_.quorum.followers()) {
    if (!term_.node.peers.up(follower.node)) continue;
    if (passes_on && follower.stands_round < kRoundOfEntering)
      term_.work.out.send(follower.node, Confirm{kRoundOfEntering, {{term_.partition.id, term_.epoch}}});
    else if (follower.voted < std::optional(term_.node.revision.began))
      term_.work.out.send(follower.node, Confirm{kRoundOfVotes, {{term_.partition.id, term_.epoch}}});
  }
}

}  // namespace atolldb::region
