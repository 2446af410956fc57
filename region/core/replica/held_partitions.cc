#include "region/core/replica/held_partitions.h"

#include <algorithm>

#include "crdt/base/canary.h"
#include "region/core/state/preload.h"

namespace atolldb::region {

HeldPartitions::HeldPartitions(const NodeState& node, Work& work, Journal& journal, HeldRows& held,
                               std::function<void()> hurry)
    : node_(node),
      work_(work),
      journal_(journal),
      held_(held),
      hurry_(std::move(hurry)),
      missed_(node.store, work.out, node.now) {
  by_number_.resize(node.topology.placement.partitions);
  acceptors_.resize(by_number_.size());
  due_.resize(by_number_.size(), Instant::never());
}

Partition& HeldPartitions::hold(PartitionId id) {
  Partition*& held = by_number_[raw(id)];
  if (held != nullptr) return *held;
  held = all_.emplace(id, std::make_unique<Partition>(node_, work_, journal_, held_, id)).first->second.get();
  held->commits.share_spares(commit_spares_);
  acceptors_[raw(id)] =
      std::make_unique<Acceptor>(*held, node_.store, work_.out, missed_, node_.own.standing, held_.damaged);
  return *held;
}

// A partition that has moved to other nodes is kept without data, because this node's promises still apply.
void HeldPartitions::hold_own() {
  for (uint32_t p = 0; p < by_number_.size(); ++p) {
    const PartitionId id{static_cast<uint16_t>(p)};
    if (std::ranges::count(node_.replicas(id), node_.self) > 0) hold(id);
  }
}

void HeldPartitions::preload(PartitionId id) const {
  if (const Partition* partition = at(id)) {
    partition->preload();
    preload_object(acceptor(id));
  }
}

Partition* HeldPartitions::wake(PartitionId id) {
  Partition* held = at(id);
  if (held != nullptr) wake(*held);
  return held;
}

void HeldPartitions::wake(Partition& partition) {
  if (std::exchange(partition.is_awake, true)) return;
  awake_.push_back(&partition);
  hurry_();
}

void HeldPartitions::wake_at(PartitionId id, Instant due) {
  if (std::exchange(due_[raw(id)], due) == Instant::never()) ++timers_;
}

std::vector<Partition*> HeldPartitions::take_awake() {
  if (timers_ > 0) {
    for (size_t p = 0; p < due_.size(); ++p)
      if (due_[p] <= node_.now.monotonic) wake(*by_number_[p]);
    for (const Partition* partition : awake_)
      if (std::exchange(due_[raw(partition->id)], Instant::never()) != Instant::never()) --timers_;
  }
  return std::exchange(awake_, {});
}

bool HeldPartitions::log_stamp(const std::vector<PartitionId>& ids, crdt::Hlc to) {
  if (ids.empty() || !node_.store.has_reserve()) return false;
  if (!canary("round_not_logged"))
    journal_.commit_from_reserve({.records = {to_bytes(StampsRecord{to, ids})}});
  for (const PartitionId id : ids) {
    at(id)->note_logged_stamp(to);
    at(id)->note_changed();
  }
  return true;
}

void HeldPartitions::wake_all() {
  for (auto& [id, partition] : all_) wake(*partition);
}

}  // namespace atolldb::region
