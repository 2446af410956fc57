#include "region/core/repair/comparisons.h"

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "crdt/deltas/difference.h"

namespace atolldb::region {

void Comparisons::tick() {
  if (node_.own.joining || partitions_.empty()) return;
  forget_absent();
  votes_.tick();
  if (node_.now.monotonic < next_) return;
  const bool first = next_.ns == INT64_MIN;
  next_ = node_.now.monotonic + kEvery;
  if (!first) send_sums();  // a node that has just started is still catching up
}

// Sends the clocks and digests of the next partitions to their other replicas.
void Comparisons::send_sums() {
  std::map<NodeNumber, Compare> messages;
  auto at = partitions_.lower_bound(at_);
  for (size_t count = std::min(kPartitionsMax, partitions_.size()); count > 0; --count, ++at) {
    if (at == partitions_.end()) at = partitions_.begin();
    const auto& [id, partition] = *at;
    if (!is_comparable(node_, *partition)) continue;
    const PartitionSum sum{id, crdt::hash_of_clock(partition->data().clock()), partition->data().digest().low,
                           leads(*partition)};
    for (const topology::Region& region : node_.topology.regions)
      for (const NodeNumber other : node_.rings.replicas(region.id, id))
        if (other != node_.self && node_.peers.up(other)) messages[other].sums.push_back(sum);
  }
  at_ = at == partitions_.end() ? PartitionId{} : at->first;
  for (const auto& [other, message] : messages) work_.out.send(other, message);
}

// No comparison would end the report about a replica that has left, or that returns with another disk to a
// busy partition. A difference that is still there is found again.
void Comparisons::forget_absent() {
  std::erase_if(held_.differing, [this](const auto& difference) {
    const auto [id, peer] = difference;
    return !node_.peers.up(peer) || !partitions_.at(id)->is_member() ||
           std::ranges::count(node_.rings.replicas(node_.region_of(peer), id), peer) == 0;
  });
}

bool Comparisons::has_clock(const Partition& partition, uint64_t clock_hash) const {
  return is_comparable(node_, partition) && crdt::hash_of_clock(partition.data().clock()) == clock_hash;
}

void Comparisons::on_sum(NodeNumber from, const PartitionSum& theirs, const Partition& partition) {
  if (has_clock(partition, theirs.clock)) {
    gaps_.forget(partition.id, from);
    note_rows(partition.id, from, partition.data().digest().low == theirs.digest);
  } else if (partition.is_member() && node_.own.standing == Standing::vote) {
    gaps_.tell_delivered(from, theirs.leads, partition);
  }
}

void Comparisons::on(NodeNumber from, const AskLeafVote& m, const Partition& partition) {
  if (node_.own.standing != Standing::vote || !has_clock(partition, m.clock)) return;
  const Bytes digests = crdt::to_bytes(leaf_digests(partition));
  work_.out.send(from, LeafVote{m.partition, m.clock, digests});
}

void Comparisons::on(NodeNumber from, const LeafVote& m, const Partition& partition) {
  if (!has_clock(partition, m.clock)) return;
  note_rows(partition.id, from, crdt::sums_of(m.digests) == leaf_digests(partition));
  votes_.on_vote(from, m);
}

void Comparisons::note_rows(PartitionId partition, NodeNumber peer, bool equal) {
  if (equal) {
    held_.differing.erase({partition, peer});
  } else if (held_.differing.insert({partition, peer}).second) {
    ++work_.counted.differences;
    node_.note(
        LogLevel::error,
        "the rows of a partition differ from another node's, though both have the same updates: one is "
        "damaged partition=" +
            std::to_string(raw(partition)) + " peer=" + node_.name_of(peer));
  }
}

}  // namespace atolldb::region
