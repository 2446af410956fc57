#pragma once
// The coordinators that run on this node: which partitions it takes over, gives back, and leads to another
// ring (rules 3, 20 and 21 of docs/internals/replication.md).

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "region/core/coordinator/coordinator.h"
#include "region/core/coordinator/fitness.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Coordinators {
 public:
  // `on_returned`: a coordinator has given back requests that it had not begun.
  Coordinators(const NodeState& node, Work& work, const Fitness& fitness, HeldPartitions& partitions,
               std::function<void()> on_returned)
      : node_(node),
        work_(work),
        fitness_(fitness),
        partitions_(partitions),
        on_returned_(std::move(on_returned)),
        weak_answers_(node, work),
        by_number_(node.topology.placement.partitions) {}

  WeakAnswers& weak_answers() { return weak_answers_; }

  // Changes nothing. Returns nullptr if no coordinator runs here, or if it is deposed.
  const Coordinator* peek(PartitionId id) const;
  template <typename Visit>
  void each(const Visit& visit) const {
    for (const auto& [id, coordinator] : running_) visit(*coordinator);
  }

  // If the partition's coordinator is deposed, it answers or returns its requests, and is destroyed.
  void retire_if_deposed(PartitionId id);
  // Prepares for an event that changes the coordinator: retires a deposed coordinator, and schedules the
  // partition of any other for the next tick. Returns that coordinator, or nullptr.
  Coordinator* wake(PartitionId id);

  // Works like wake(), but leaves the next tick to the caller.
  Coordinator* find(PartitionId id);
  // If the partition has a coordinator here, fetches the state that a write needs (preload.h).
  void preload(PartitionId id) const;
  // Passes the votes of the node streams to their coordinators.
  void take_votes(std::span<const StreamVote> votes);
  // Lets the coordinators count the updates that the node streams have failed to complete in time.
  void release_overdue();
  // An update from elsewhere: by the coordinator, where one serves here. False: it cannot enter now.
  bool enter(PartitionId id, const Entry& entry);
  // Begins what this node has to do for the partition, or goes on with it. True: again in the next tick.
  bool tick(Partition& partition);
  // Whether this node would count under an epoch above this one.
  bool may_coordinate(const Partition& partition, const Epoch& above = {}) const;
  void take_over(Partition& partition);
  // Makes this node a candidate that takes weak writes, if nobody can coordinate the partition and this is
  // its first live replica (rule 35). Returns the candidate, or nullptr. Requires: wake() has returned
  // nullptr.
  Coordinator* stand_alone(PartitionId id);
  void depose(PartitionId id);
  void depose_all() {
    while (!running_.empty()) depose(running_.begin()->first);
  }
  // Once it is synced, the log that holds all of a partition counts for its coordinator here.
  void count_own_log(PartitionId id);
  // One message a peer for all partitions whose reads wait.
  void ask_for_confirmations();
  uint64_t next_round() const { return round_ + 1; }

  // -- once a second
  // Tells who should take the partition over that nobody serves it.
  void report_vacant(const Partition& partition);
  void tell_if_unserved();

  // The reason why a partition that is held here is not served, in words; empty: none is known here.
  std::string waits_for(PartitionId id) const;

 private:
  Coordinator* running_for(PartitionId id) const {
    return raw(id) < by_number_.size() ? by_number_[raw(id)] : nullptr;
  }
  void take_over(Partition& partition, uint32_t stage, bool alone = false);
  bool may_stand_alone(const Partition& partition) const;
  std::optional<NodeNumber> candidate(const Partition& partition) const;
  bool preferred(const Partition& partition) const;
  std::optional<NodeNumber> heir(const Partition& partition) const;
  bool move_on(Partition& partition, Coordinator& coordinator);

  const NodeState& node_;
  Work& work_;
  const Fitness& fitness_;
  HeldPartitions& partitions_;
  const std::function<void()> on_returned_;
  WeakAnswers weak_answers_;
  std::map<PartitionId, std::shared_ptr<Coordinator>> running_;
  std::vector<Coordinator*> by_number_;  // This index of `running_` spares look-ups the partition's memory.
  std::map<PartitionId, Instant> takeover_after_;
  std::set<PartitionId> moving_;  // coordinated here, and on the way to another ring
  Instant quick_steps_at_;
  uint32_t quick_steps_ = 0;           // that partitions without new replicas have asked for in that tick
  uint64_t round_ = kRoundOfEntering;  // of confirmations
  uint32_t unserved_seconds_ = 0;
};

}  // namespace atolldb::region
