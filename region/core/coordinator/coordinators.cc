#include "region/core/coordinator/coordinators.h"

#include <algorithm>
#include <utility>

#include "region/core/state/key_observer.h"

namespace atolldb::region {

namespace {
// In a ring change, this node sends the data of at most this many partitions to new replicas at once.
constexpr size_t kMovesMax = 4;
// A partition without new replicas needs only two elections. At most this many of them begin in each tick.
constexpr uint32_t kQuickStepsMax = 8;
}  // namespace

const Coordinator* Coordinators::peek(PartitionId id) const {
  const Coordinator* coordinator = running_for(id);
  return coordinator != nullptr && !coordinator->deposed() ? coordinator : nullptr;
}

void Coordinators::retire_if_deposed(PartitionId id) {
  const Coordinator* coordinator = running_for(id);
  if (coordinator != nullptr && coordinator->deposed()) depose(id);
}

Coordinator* Coordinators::find(PartitionId id) {
  Coordinator* coordinator = running_for(id);
  if (coordinator == nullptr || !coordinator->deposed()) return coordinator;
  depose(id);
  return nullptr;
}

Coordinator* Coordinators::wake(PartitionId id) {
  Coordinator* coordinator = find(id);
  if (coordinator != nullptr) partitions_.wake(id);
  return coordinator;
}

void Coordinators::preload(PartitionId id) const {
  if (const Coordinator* coordinator = running_for(id)) {
    coordinator->preload();
    partitions_.peek(id)->preload();
  }
}

void Coordinators::take_votes(std::span<const StreamVote> votes) {
  for (const StreamVote& vote : votes) preload(vote.partition);
  for (const StreamVote& vote : votes)
    if (Coordinator* coordinator = find(vote.partition);
        coordinator != nullptr && coordinator->epoch() == vote.epoch)
      coordinator->on_stream_vote(vote);
  for (const StreamVote& vote : votes) {
    Coordinator* coordinator = running_for(vote.partition);
    if (coordinator == nullptr) continue;
    coordinator->serve_new_votes();
    if (vote.kind == StreamVote::Kind::quorum && coordinator->scheduler().waits().empty())
      partitions_.wake_unless_timed(vote.partition);
    else
      partitions_.wake(vote.partition);
  }
}

// A guarded write is complete after two round trips, each of which may also wait for a tick.
void Coordinators::release_overdue() {
  const Duration patience = Duration::millis(150) + node_.peers.distance() * 2;
  for (const PartitionId id : work_.streams.take_overdue(node_.now.monotonic - patience))
    if (Coordinator* coordinator = wake(id); coordinator != nullptr && coordinator->active())
      coordinator->commit_held();
}

// A candidate must know the ring of its next epoch, which says whose votes count, and must be in that ring.
bool Coordinators::may_coordinate(const Partition& partition, const Epoch& above) const {
  const uint32_t stage = stage_of(std::max(partition.highest(), above));
  return !node_.rings.is_unknown(stage) && node_.rings.members(partition.id, stage).has(node_.self);
}

void Coordinators::take_over(Partition& partition) {
  if (may_coordinate(partition))
    take_over(partition, node_.rings.stage_behind(partition.id, partition.highest()));
}

// Returns whether this node may become a candidate without a quorum, to serve weak writes (rule 35). Its
// epoch deposes the coordinator when the two meet again, so a short silence of a replica is not enough.
bool Coordinators::may_stand_alone(const Partition& partition) const {
  constexpr Duration kMissedFor = Duration::millis(250);
  const Members& members = partition.members();
  if (node_.own.standing != Standing::vote || node_.own.joining || node_.leaving || !node_.store.has_room() ||
      !may_coordinate(partition) || !may_keep_weak_writes(node_, partition.id, members) ||
      fitness_.may_take_over(members))
    return false;
  const auto has_just_gone = [&](NodeNumber replica) {
    const Peer* peer = node_.peers.find(replica);
    return peer != nullptr && !peer->up && peer->heard_of() &&
           node_.now.monotonic < peer->down_since + kMissedFor;
  };
  const Epoch& epoch = partition.highest();
  return std::ranges::none_of(members.all(), has_just_gone) &&
         (epoch.node == node_.self ||
          (candidate(partition) == node_.self && !fitness_.holds(members, epoch)));
}

Coordinator* Coordinators::stand_alone(PartitionId id) {
  Partition* partition = partitions_.wake(id);
  if (partition == nullptr || !may_stand_alone(*partition)) return nullptr;
  take_over(*partition, node_.rings.stage_behind(id, partition->highest()), true);
  return wake(id);
}

void Coordinators::take_over(Partition& partition, uint32_t stage, bool alone) {
  if (work_.key_observer != nullptr) work_.key_observer->before_election(partition);
  auto coordinator = std::make_shared<Coordinator>(node_, work_, partition, stage, weak_answers_, alone);
  running_[partition.id] = coordinator;
  by_number_[raw(partition.id)] = coordinator.get();
  partition.set_coordinator(coordinator.get());
  count_own_log(partition.id);
}

// Once this node's log is synced, the local coordinator counts it as acknowledging all present updates.
void Coordinators::count_own_log(PartitionId id) {
  const auto at = running_.find(id);
  if (at == running_.end()) return;
  work_.out.run_when(node_.store.log_end(),
                     [weak = std::weak_ptr(at->second), clock = partitions_.peek(id)->data().clock()] {
                       if (auto alive = weak.lock()) alive->on_own_durable_all(clock);
                     });
}

void Coordinators::depose(PartitionId id) {
  const auto at = running_.find(id);
  if (at == running_.end()) return;
  const auto coordinator = std::move(at->second);
  running_.erase(at);
  by_number_[raw(id)] = nullptr;
  // The next partition can move now. On a busy node, it waits until all partitions wake in the next second.
  if (moving_.erase(id) > 0 && work_.load.has_spare_capacity) partitions_.wake_all();
  partitions_.wake(id)->set_coordinator(nullptr);
  coordinator->resign("another node has taken over the key's partition");
  if (work_.key_observer != nullptr) work_.key_observer->after_term_change(*partitions_.peek(id));
  on_returned_();
  takeover_after_[id] =
      node_.now.monotonic + Duration::millis(100 + static_cast<int64_t>(work_.prng.below(200)));
}

// Returns whether the partition needs the next tick, too.
bool Coordinators::tick(Partition& partition) {
  Coordinator* const running = running_for(partition.id);
  if (running != nullptr && running->deposed()) {
    depose(partition.id);
  } else if (running != nullptr) {
    Coordinator& coordinator = *running;
    if (const Instant due = coordinator.next_tick(); due > node_.now.monotonic) {
      partitions_.wake_at(partition.id, due);
      return false;
    }
    if (!coordinator.active() && !fitness_.may_take_over(partition.members()) &&
        !coordinator.has_lone_clients()) {
      // A candidate that cannot win gives up, or its epoch would depose the coordinator when links return.
      depose(partition.id);
      return false;
    }
    const bool busy = coordinator.tick();
    const SyncDelegation& delegation = coordinator.delegation();
    const auto to = delegation.is_running() ? delegation.heir() : heir(partition);
    // The heir of a slow node is always behind by the updates in flight, however many those are.
    const bool is_slow = fitness_.slow_watch().is_slow(node_.self);
    if (to && !coordinator.active() && (node_.full || coordinator.is_late()))
      coordinator.give_up(*to);
    else if (to && (coordinator.handing_over() || coordinator.nearly_has_all(*to) ||
                    (is_slow && !fitness_.is_catching_up(*to))))
      coordinator.hand_over(*to);
    else if (move_on(partition, coordinator))
      return true;
    else
      coordinator.keep();
    return busy || coordinator.handing_over() ||
           (work_.load.has_spare_capacity && moving_.contains(partition.id));
  }
  if (!partition.is_member() || !preferred(partition)) return false;
  if (node_.now.monotonic >= takeover_after_[partition.id] && node_.store.has_reserve()) take_over(partition);
  return true;
}

std::optional<NodeNumber> Coordinators::candidate(const Partition& partition) const {
  return fitness_.first(partition.members(), fitness_.matching_replica(partition.id, partition.highest()));
}

bool Coordinators::preferred(const Partition& partition) const {
  const Epoch& epoch = partition.highest();
  const Members& members = partition.members();
  if (candidate(partition) != node_.self || !fitness_.may_take_over(members)) return false;
  // A coordinator that is serving is not deposed: it hands the partition over by itself.
  return epoch.number == 0 || epoch.node == node_.self || !fitness_.holds(members, epoch);
}

// The preferred replica starts no election while it believes that the owner of its promised epoch serves.
// This node therefore notifies that replica if nobody serves the highest epoch known here, even its own.
void Coordinators::report_vacant(const Partition& partition) {
  const Epoch& epoch = partition.highest();
  const auto to = candidate(partition);
  if (epoch.number == 0 || !to || *to == node_.self) return;
  if (!fitness_.holds(partition.members(), epoch)) work_.out.send(*to, Handover{partition.id, epoch});
}

// Returns the node that should succeed this coordinator. Only a member of the new ring can complete a ring
// change, so such a member is chosen even if it was silent recently.
std::optional<NodeNumber> Coordinators::heir(const Partition& partition) const {
  const auto better =
      fitness_.better(partition.members(), fitness_.matching_replica(partition.id, partition.highest()));
  const RingMembers& target = node_.rings.target(partition.id);
  if (partition.members().rings().size() < 2) return better;
  if (target.has(node_.self)) return better && target.has(*better) ? better : std::nullopt;
  if (better && target.has(*better)) return better;
  const auto is_able = [this](NodeNumber node) {
    const Peer* peer = node_.peers.find(node);
    return peer != nullptr && peer->up && peer->vote && !peer->leaving && !peer->full;
  };
  const auto able = std::ranges::find_if(target.nodes, is_able);
  return able == target.nodes.end() ? better : std::optional(*able);
}

// Takes the partition's next step in a ring change. Returns true while a step is in progress.
bool Coordinators::move_on(Partition& partition, Coordinator& coordinator) {
  const PartitionId id = partition.id;
  if (!coordinator.active() || coordinator.ring_change().has_arrived()) {
    if (coordinator.active()) coordinator.ring_change().teach();
    moving_.erase(id);
    return false;
  }
  const bool moves_data = node_.rings.moves_data(id);
  if (moves_data && !moving_.contains(id) && moving_.size() >= kMovesMax) {
    std::erase_if(moving_, [this](PartitionId other) { return peek(other) == nullptr; });
    // A partition that needs the quorums of both rings is copied already, and must not wait for others.
    if (moving_.size() >= kMovesMax && partition.members().rings().size() < 2) return false;
  }
  if (moves_data) moving_.insert(id);
  coordinator.ring_change().teach();
  const auto stage = coordinator.ring_change().next_stage();
  if (!stage || coordinator.delegation().holds_ring()) return false;
  if (!moves_data && !coordinator.handing_over()) {
    if (std::exchange(quick_steps_at_, node_.now.monotonic) != node_.now.monotonic) quick_steps_ = 0;
    if (++quick_steps_ > kQuickStepsMax) return true;
  }
  const bool rests = coordinator.try_pause() && coordinator.is_drained();
  if (!rests && (coordinator.handing_over() || !coordinator.ring_change().is_superseded()))
    return coordinator.handing_over();
  if (!node_.store.has_reserve()) return coordinator.handing_over();
  depose(id);
  take_over(partition, *stage);
  return true;
}

// A round of confirmations serves the reads that were waiting when the round was sent. Each peer gets one
// message for all partitions.
void Coordinators::ask_for_confirmations() {
  if (!work_.effects.any_confirmations()) return;
  ++round_;
  std::map<NodeNumber, Confirm> asks;
  for (const PartitionId id : work_.effects.take_confirmations()) {
    Coordinator* coordinator = wake(id);
    if (coordinator == nullptr) continue;
    const auto confirmers = coordinator->answers().confirmers();
    if (confirmers.empty()) {
      work_.effects.want_confirmation(id);  // The round is tried again when a replica can confirm.
      continue;
    }
    for (const NodeNumber node : confirmers) {
      Confirm& ask = asks[node];
      ask.round = round_;
      ask.epochs.emplace_back(id, coordinator->epoch());
    }
    coordinator->answers().assign_round(round_);
  }
  for (const auto& [node, ask] : asks) work_.out.send(node, ask);
}

// Admits a late update or an update of another region (rule 11). Returns false if that is not possible now.
bool Coordinators::enter(PartitionId id, const Entry& entry) {
  Coordinator* coordinator = wake(id);
  if (coordinator != nullptr && coordinator->active()) return coordinator->incoming().enter(entry);
  Partition& partition = *partitions_.wake(id);
  auto delta = crdt::decode_update(entry.delta);
  if (!delta) return true;  // A corrupt delta can never enter.
  Entry in = entry;
  if (in.stamp == crdt::Hlc{}) in.stamp = partition.stamp();
  if (in.epoch.number > kEpochNumberMax) return true;
  // An entry without an epoch is logged under the last epoch known to have served. Using the promised epoch
  // would claim that its election's decisions are on W replicas, which may not be true yet (rule 12).
  const Merged merged = partition.merge(partition.epochs.entered(), in, *delta);
  if (merged == Merged::merged) partition.last_changes.forget_floor();
  if (merged == Merged::merged && coordinator != nullptr && !in.pending())
    work_.effects.logged(node_.store.log_end(), id, delta->dot());
  // A compaction of the version vector (rule 38) adds no-op dots, which this node must acknowledge, too.
  if (merged == Merged::merged && delta->fold) count_own_log(id);
  return merged == Merged::merged || merged == Merged::known;
}

}  // namespace atolldb::region
