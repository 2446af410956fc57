#include "region/core/routing/wake_ups.h"

#include "crdt/replica/key_state.h"
#include "region/core/coordinator/coordinator.h"

namespace atolldb::region {

bool WakeUps::coordinates(PartitionId id) const {
  const Partition* partition = partitions_.peek(id);
  const Coordinator* coordinator = partition != nullptr ? partition->coordinator() : nullptr;
  return coordinator != nullptr && !coordinator->deposed();
}

void WakeUps::on(NodeNumber from, const ItemWait& wait) {
  const AwaitedKeys::Place place{wait.since_us, from, wait.connection, wait.for_sorted_set};
  if (wait.step == ItemWait::Step::declined) work_.awaited.end_reservation(wait.key);
  if (wait.step == ItemWait::Step::ended)
    work_.awaited.remove(wait.key, place);
  else if (wait.step == ItemWait::Step::declined)
    work_.awaited.note_change(wait.key);
  else if (crdt::check_key(wait.key) && coordinates(node_.topology.placement.place(wait.key).partition))
    work_.awaited.add(wait.key, place, node_.now.monotonic + kKeptFor);
}

// Wakes blocked pops of changed keys. A key that cannot be read now is checked when its waits are renewed.
void WakeUps::run(const std::function<void(NodeNumber to, const ItemWait& ready)>& send) {
  while (const std::optional<Key> key = work_.awaited.take_changed()) {
    const PartitionId id = node_.topology.placement.place(*key).partition;
    if (!coordinates(id)) continue;
    Partition& partition = *partitions_.wake(id);
    if (partition.staging.is_merging() || partition.data().is_half_merged(*key)) continue;
    partition.tell_time();
    const crdt::KeyState state(partition.data(), *key, crdt::KeyState::to_read);
    const bool is_sorted_set = state.type() == crdt::Type::zset;
    if (!is_sorted_set && state.type() != crdt::Type::list) continue;
    const uint64_t items = state.count_items(is_sorted_set ? crdt::RowTag::scored : crdt::RowTag::item);
    for (const AwaitedKeys::Place& place : work_.awaited.take_first(*key, is_sorted_set, items)) {
      const Peer* peer = node_.peers.find(place.node);
      if (place.node == node_.self || (peer != nullptr && peer->up)) {
        work_.awaited.reserve(*key, node_.now.monotonic);
        send(place.node, {ItemWait::Step::ready, *key, place.connection, place.since_us, is_sorted_set});
      } else {
        work_.awaited.note_change(*key);  // The waiter's node is down, so the next waiter is woken.
      }
    }
  }
}

}  // namespace atolldb::region
