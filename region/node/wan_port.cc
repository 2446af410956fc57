#include "region/node/wan_port.h"

#include <algorithm>

#include "crdt/rows/row_key.h"
#include "wan/core/acknowledgement_copies.h"

namespace atolldb::node {

bool WanPort::coordinates(PartitionId partition) const {
  const region::Coordinator* coordinator = node_.peek_coordinator(partition);
  return coordinator != nullptr && coordinator->active();
}

uint64_t WanPort::absent_regions(RegionId region) const {
  uint64_t regions = 0;
  for (const auto& [number, peer] : node_.state().peers.all())
    if (peer.up && peer.region == region) regions |= peer.health.absent_regions;
  return regions;
}

std::vector<NodeNumber> WanPort::slow_senders() const {
  std::vector<NodeNumber> out;
  for (const auto& [number, peer] : node_.state().peers.all())
    if (!peer.local && peer.delay.is_receiving(node_.state().now.monotonic)) out.push_back(number);
  return out;
}

bool WanPort::is_backed_up(NodeNumber node) const {
  const region::NodeState& state = node_.state();
  const region::Peer* peer = state.peers.find(node);
  return peer != nullptr && !peer->local && peer->delay.is_sending(state.now.monotonic) &&
         state.compatibility.allows(region::Feature::link_lanes);
}

void WanPort::send(NodeNumber to, BytesView message) {
  node_.work().out.send_encoded(to, message);
  if (is_backed_up(to) && wan::is_acknowledgement(message)) send_copy(to, message);
}

void WanPort::send_copy(NodeNumber to, BytesView message) {
  Bytes& frame = copies_[to];
  if (frame.empty()) frame = node_.frame_header().append(region::kCopiesMark);
  frame += message;
}

std::vector<PartitionId> WanPort::coordinated() const {
  std::vector<PartitionId> out;
  for (const auto& [id, partition] : node_.partitions())
    if (coordinates(id)) out.push_back(id);
  return out;
}

// Each batch asks for this set. Listing the pending writes would take them out of the PendingQueue, and so
// off the fast path of commits. The queue's writes have consecutive dots of one actor.
crdt::DotSet WanPort::entered(PartitionId id) const {
  crdt::DotSet out = clock(id);
  const region::ConditionalWrites& writes = node_.peek(id)->conditional;
  const Actor own = node_.state().actor();
  if (const uint64_t last = writes.has_indexed() ? 0 : writes.last_of(own); last > 0) {
    uint64_t first = last;
    while (writes.waits({own, first - 1})) --first;
    out.insert(own, first, last);
    return out;
  }
  for (const auto& [dot, pending] : writes.pending()) out.insert(dot);
  return out;
}

std::optional<crdt::Hlc> WanPort::committed_stamp(PartitionId id) const {
  const region::Partition* partition = node_.peek(id);
  if (!partition->commits.bulk().empty()) return std::nullopt;
  crdt::Hlc latest = partition->stamp();
  for (const auto& [dot, update] : partition->commits.uncommitted()) {
    if (update.stamp == crdt::Hlc{}) return std::nullopt;
    latest = std::min(latest, crdt::Hlc{update.stamp.value - 1});
  }
  return latest;
}

bool WanPort::enter(PartitionId id, BytesView delta) {
  region::Coordinator* coordinator = node_.wake_coordinator(id);
  return coordinator != nullptr && coordinator->active() && coordinator->incoming().takes_arrivals() &&
         coordinator->incoming().enter({{}, {}, delta});
}

bool WanPort::mark(PartitionId id, crdt::Hlc at_least, bool entered) {
  region::Coordinator* coordinator = node_.wake_coordinator(id);
  return coordinator == nullptr || coordinator->want_watermark(at_least, entered);
}

void WanPort::cover(PartitionId id, RegionId region, crdt::Hlc stamp) {
  region::Partition* partition = node_.wake(id);
  if (partition == nullptr || !partition->remote.cover(region, stamp)) return;
  if (region::Coordinator* coordinator = node_.wake_coordinator(id)) coordinator->on_covered();
}

crdt::Hlc WanPort::stamp() {
  const region::NodeState& state = node_.state();
  // The time of a joining node is only a guess, and a timestamp could not be taken back (rule 67).
  if (state.own.joining) return node_.work().hlc.highest();
  return node_.work().hlc.issue(state.data_time_ms());
}

// This function and the next return real times, which are reported to operators.
std::optional<crdt::Hlc> WanPort::first_stamp(PartitionId id, const crdt::DotSet& dots) const {
  const auto ms = node_.peek(id)->backlog.oldest_ms(dots);
  return ms ? std::optional(crdt::Hlc::from_wall(node_.peek(id)->data().lead().to_real(*ms))) : std::nullopt;
}

std::optional<crdt::Hlc> WanPort::read_stamp(PartitionId partition,
                                             const storage::Outbox::Entry& entry) const {
  const region::Partition& held = *node_.peek(partition);
  if (entry.at == withheld()) return std::nullopt;
  const auto known = huge_stamps_.find(partition);
  const bool is_known = known != huge_stamps_.end() && known->second.first == entry.at;
  const auto logged = is_known ? known->second.second : held.backlog.read_stamp(entry);
  if (!logged) return std::nullopt;
  if (entry.bytes >= node_.state().clears.huge_bytes_min) huge_stamps_[partition] = {entry.at, *logged};
  return crdt::Hlc::from_wall(held.data().lead().to_real(logged->wall_ms()));
}

std::optional<storage::LogPosition> WanPort::withheld() const {
  const auto* huge = node_.work().huge_update.find(node_.state().now.monotonic);
  return huge != nullptr ? std::optional(huge->at) : std::nullopt;
}

BytesView WanPort::borrow(PartitionId partition, const storage::Outbox::Entry& entry) {
  const region::Partition& held = *node_.peek(partition);
  if (entry.bytes < node_.state().clears.huge_bytes_min) return held.backlog.find_recent(entry);
  if (!held.data().is_half_merged()) return {};
  node_.state().host.release_memory();  // The checkpoint has just freed its copy of the update.
  const auto sendable = held.backlog.borrow(entry);
  // Otherwise read_stamp() would read the update again while its frame is being sent.
  if (sendable) huge_stamps_[partition] = {entry.at, sendable->record.stamp};
  return sendable && sendable->is_borrowed() ? sendable->record.delta : BytesView();
}

bool WanPort::read_or_mark_lost(PartitionId partition, const storage::Outbox::Entry& entry, Bytes& delta) {
  const auto sendable = node_.peek(partition)->backlog.read(entry);
  if (!sendable) {
    node_.wake(partition)->backlog.lose(entry);
    return false;
  }
  delta = Bytes(sendable->record.delta);
  return true;
}

bool WanPort::may_enter(PartitionId id) const {
  const region::Coordinator* coordinator = node_.peek_coordinator(id);
  return coordinator != nullptr && coordinator->incoming().takes_arrivals() && has_room() &&
         !coordinator->incoming().has_deferred();
}

// Estimates what an anti-entropy sync would send for one leaf of the hash tree. For a row that the receiver
// has seen, a sync sends little more than the row's name and dots.
wan::LeafWeight WanPort::weigh_leaf(PartitionId id, uint32_t leaf, const crdt::DotSet& lacks,
                                    size_t rows_max) {
  constexpr size_t kNameBytes = 24, kSeenRowBytes = 32;
  const auto is_lacked = [&](const auto& live) { return lacks.contains(live.dot); };
  wan::LeafWeight weight;
  const auto add = [&](BytesView row_key, BytesView bytes) {
    const std::optional<crdt::RowKeyParts> parts = crdt::parse_row_key(row_key);
    if (!parts) return true;
    const crdt::Row row = crdt::decode_stored(parts->name, bytes);
    const bool has_changed = std::ranges::any_of(row.live, is_lacked) ||
                             std::ranges::any_of(row.timers, is_lacked) ||
                             std::ranges::any_of(row.fences, is_lacked);
    const bool is_sent = has_changed || !row.timers.empty() || !row.fences.empty();
    weight.changed_rows += has_changed ? 1 : 0;
    const size_t key_bytes =
        crdt::is_of_long_key(row_key) ? crdt::size_in_fingerprint(parts->key.bytes()) : parts->key.size();
    weight.bytes += kNameBytes + (crdt::is_item(parts->name.tag) ? 0 : key_bytes) +
                    (is_sent ? bytes.size() : std::min(bytes.size(), kSeenRowBytes));
    return true;
  };
  const Bytes end =
      leaf + 1 == kTreeLeaves ? crdt::partition_end(id) : crdt::leaf_begin(placement(), id, leaf + 1);
  storage::Steps steps{rows_max, {}};
  node_.wake(id)->rows().walk(crdt::leaf_begin(placement(), id, leaf), end, add, steps);
  weight.passed = rows_max - steps.left;
  weight.is_whole = steps.stopped_at.empty();
  return weight;
}

void WanPort::relay(PartitionId id, NodeNumber origin, BytesView message) {
  const region::NodeState& state = node_.state();
  if (relayed_ ||  // A message is relayed only once.
      raw(id) >= state.topology.placement.partitions)
    return;
  const region::Partition* partition = node_.peek(id);
  const auto to_node = [&]() -> std::optional<NodeNumber> {
    if (partition != nullptr && partition->highest().number > 0 && partition->highest().node != state.self &&
        state.peers.up(partition->highest().node))
      return partition->highest().node;
    for (const NodeNumber replica : state.replicas(id))
      if (replica != state.self && state.peers.up(replica)) return replica;
    return std::nullopt;
  }();
  if (to_node) node_.work().out.send(*to_node, region::Relay{id, origin, message});
}

}  // namespace atolldb::node
