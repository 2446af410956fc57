#include "region/core/routing/wake_ups.h"

#include <algorithm>
#include <utility>

#include "crdt/types/streams/stream.h"
#include "region/core/coordinator/coordinator.h"
#include "region/request/request_list.h"

namespace atolldb::region {

namespace {

// All plain readers of a stream can read the same entry. The readers of a group that is gone get an error.
// `woken` clients are on their way, and `expected` further items may be pushed before their pops run.
std::vector<AwaitedKeys::Place> take_ready(AwaitedKeys& awaited, const crdt::Replica& data, const Key& key,
                                           uint64_t woken, uint64_t expected) {
  crdt::streams::Stream stream(data, key);
  const crdt::streams::Id last = stream.end_id(true);
  auto ready = awaited.take_readers(key, [&](BytesView reader, uint64_t waiting) -> uint64_t {
    if (reader.front() == kPlainReader)
      return crdt::streams::parse_id(reader.substr(1)).value_or(last) < last ? waiting : 0;
    const auto group = stream.exists() ? stream.group(reader.substr(1)) : std::nullopt;
    return group ? stream.count_unread(*group, waiting) : waiting;
  });
  const crdt::KeyState& state = stream.key();
  for (const bool is_sorted_set : {false, true}) {
    const bool is_of_kind = state.type() == (is_sorted_set ? crdt::Type::zset : crdt::Type::list);
    if (!is_of_kind && (expected == 0 || state.type() != crdt::Type::none)) continue;
    const uint64_t items =
        is_of_kind ? state.count_items(is_sorted_set ? crdt::RowTag::scored : crdt::RowTag::item) : 0;
    const uint64_t count = std::max(items + woken, items + expected) - woken;
    std::ranges::move(awaited.take_first(key, is_sorted_set, count), std::back_inserter(ready));
  }
  return ready;
}

}  // namespace

bool WakeUps::coordinates(PartitionId id) const {
  const Partition* partition = partitions_.peek(id);
  const Coordinator* coordinator = partition != nullptr ? partition->coordinator() : nullptr;
  return coordinator != nullptr && !coordinator->deposed();
}

void WakeUps::on(NodeNumber from, const ItemWait& wait) {
  AwaitedKeys::Place place{wait.reader, wait.since_us, from, wait.connection, wait.for_sorted_set};
  if (wait.reader.starts_with(kMovesTo)) place.destination = std::exchange(place.reader, {}).substr(1);
  if (wait.step == ItemWait::Step::declined) work_.awaited.end_reservation(wait.key);
  if (wait.step == ItemWait::Step::ended)
    work_.awaited.remove(wait.key, place);
  else if (wait.step == ItemWait::Step::declined)
    work_.awaited.note_change(wait.key);
  else if (crdt::check_key(wait.key))
    work_.awaited.add(wait.key, place, node_.now.monotonic + kKeptFor);
}

void WakeUps::run(const Send& send) {
  while (work_.awaited.any_changed())
    for (const Key& key : work_.awaited.take_changed()) wake(key, send);
}

// A key that cannot be read now is checked when its waits are renewed.
void WakeUps::wake(const Key& key, const Send& send) {
  const PartitionId id = node_.topology.placement.place(key).partition;
  if (!coordinates(id)) return;
  Partition& partition = *partitions_.wake(id);
  if (partition.staging.is_merging() || partition.data().is_half_merged(key)) return;
  partition.tell_time();
  const KeyWaits& waits = partition.coordinator()->scheduler().waits();
  // Between sites, each request that waits for a woken client would cost a round trip. A further client is
  // therefore woken for each of them, so that one batch can alternate between these requests and the pops.
  const size_t expected = waits.locks().is_distant() ? waits.count_behind_woken(key) : 0;
  const std::vector<AwaitedKeys::Place> ready = take_ready(
      work_.awaited, partition.data(), key, work_.awaited.count_woken(key, node_.now.monotonic), expected);
  const Duration travel = waits.locks().travel_of_woken();
  for (const AwaitedKeys::Place& place : ready) {
    const Peer* peer = node_.peers.find(place.node);
    if (place.node == node_.self || (peer != nullptr && peer->up)) {
      work_.awaited.reserve(key, place, node_.now.monotonic, travel);
      if (place.destination)
        work_.awaited.begin_move(key, {*place.destination, key.database()}, waits.last_ticket(),
                                 node_.now.monotonic, travel);
      send(place.node, {ItemWait::Step::ready, key, place.connection, place.since_us, place.for_sorted_set});
    } else {
      work_.awaited.note_change(key);  // The waiter's node is down, so the next waiter is woken.
    }
  }
  if (!ready.empty() || !partition.conditional.waits_for(key)) work_.awaited.end_chains_at(key);
}

}  // namespace atolldb::region
