#pragma once
// The partitions of which this node has a replica. A partition with work in flight is *awake*, and is visited
// in each tick. Code that handles an event of a partition wakes the partition.

#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "region/core/replica/acceptor.h"
#include "region/core/replica/missed_updates.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class HeldPartitions {
 public:
  // `hurry` is called whenever an idle partition gets work, and so needs a tick.
  HeldPartitions(const NodeState& node, Work& work, Journal& journal, HeldRows& held,
                 std::function<void()> hurry);

  // Returns the partition without scheduling it for a tick, or nullptr if this node has no replica of it.
  const Partition* peek(PartitionId id) const { return at(id); }
  // Works like peek(), for an event that starts none of the partition's timers.
  Partition* find(PartitionId id) { return at(id); }
  // Requires: this node has a replica of the partition.
  Acceptor& acceptor(PartitionId id) const { return *acceptors_[raw(id)]; }
  // Asks the processor to fetch the state that an update of the partition will need.
  void preload(PartitionId id) const;
  const Partitions& all() const { return all_; }

  Partition& hold(PartitionId id);
  // Creates the missing Partition objects for the partitions of which this node is or will be a replica.
  void hold_own();

  // Schedules the partition for the next tick, and returns it so that an event can change it. Returns nullptr
  // if this node has no replica of the partition.
  Partition* wake(PartitionId id);
  void wake(Partition& partition);
  void wake_all();
  // Sets a timer that wakes the partition. Any earlier tick of the partition cancels the timer.
  void wake_at(PartitionId id, Instant due);
  // Makes sure of a later tick, for an event that can wait for the partition's timer.
  void wake_unless_timed(PartitionId id) {
    if (due_[raw(id)] == Instant::never()) wake(id);
  }
  size_t timers() const { return timers_; }
  // Returns the partitions that are awake or whose timer is due.
  std::vector<Partition*> take_awake();
  bool all_rest() const { return awake_.empty() && timers_ == 0 && missed_.none(); }

  // Does what Partition::log_stamp() does for each of these partitions, with one record (rule 110). Returns
  // false, and does nothing, if the list is empty or the store has no room.
  bool log_stamp(const std::vector<PartitionId>& ids, crdt::Hlc to);

  MissedUpdates& missed() { return missed_; }

 private:
  Partition* at(PartitionId id) const { return raw(id) < by_number_.size() ? by_number_[raw(id)] : nullptr; }

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  const std::function<void()> hurry_;
  MissedUpdates missed_;
  const std::shared_ptr<Commits::Spares> commit_spares_ = std::make_shared<Commits::Spares>();
  Partitions all_;
  std::vector<Partition*> by_number_;  // nullptr if this node has no replica of the partition
  std::vector<std::unique_ptr<Acceptor>> acceptors_;
  std::vector<Partition*> awake_;
  std::vector<Instant> due_;  // The timers lie together, so that a tick touches no resting partition.
  size_t timers_ = 0;
};

}  // namespace atolldb::region
