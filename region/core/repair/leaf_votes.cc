#include "region/core/repair/leaf_votes.h"

#include <algorithm>
#include <string>
#include <tuple>
#include <utility>

#include "crdt/base/canary.h"
#include "crdt/rows/row.h"
#include "crdt/rows/row_key.h"
#include "region/core/repair/scrub.h"

namespace atolldb::region {

namespace {

// Ranks the contents of a leaf to break a tied vote. Corruption loses rows or brings older rows back, so the
// leaf with more rows wins, and then the leaf with later values.
struct LeafRank {
  size_t rows = 0;
  uint64_t stamps_ms = 0;
  uint64_t digest = 0;
  auto order() const { return std::tuple(rows, stamps_ms, digest); }
};

// Returns nullopt if any of `rows` cannot be decoded.
template <typename Rows>
std::optional<LeafRank> rank_of_leaf(const Rows& rows) {
  LeafRank rank;
  for (const auto& [key, bytes] : rows) {
    if (crdt::prefix_named_at(key)) continue;
    const auto parts = crdt::parse_row_key(key);
    if (!parts) return std::nullopt;
    const auto row = crdt::decode_row(parts->name, bytes);
    if (!row) return std::nullopt;
    const auto digest = crdt::digest_of_row(key, parts->name.tag, bytes);
    if (!digest) continue;
    ++rank.rows;
    rank.digest += digest->low;
    for (const crdt::Live& live : row->live) rank.stamps_ms += live.hlc.wall_ms();
  }
  return rank;
}

}  // namespace

bool is_comparable(const NodeState& node, const Partition& partition) {
  return partition.is_member() && partition.data().comparable() && !partition.staging.complete() &&
         !node.held.damaged.contains(partition.id);
}

crdt::LeafSums leaf_digests(const Partition& partition) {
  crdt::LeafSums digests(kTreeLeaves);
  for (uint32_t leaf = 0; leaf < kTreeLeaves; ++leaf)
    digests[leaf] = partition.data().digests().leaf(leaf).low;
  return digests;
}

std::optional<RivalLeaf> find_rival(uint64_t own, const std::vector<uint64_t>& votes, size_t replicas,
                                    size_t turn) {
  const auto count = [&](uint64_t digest) { return static_cast<size_t>(std::ranges::count(votes, digest)); };
  std::optional<uint64_t> best;
  for (size_t i = 0; i < votes.size(); ++i) {
    const uint64_t digest = votes[(turn + i) % votes.size()];
    if (digest != own && (!best || count(digest) > count(*best))) best = digest;
  }
  if (!best) return std::nullopt;
  if (2 * count(*best) > replicas || canary("any_rows_win")) return RivalLeaf{*best, false};
  if (votes.size() < replicas || count(*best) < count(own)) return std::nullopt;
  return RivalLeaf{*best, count(*best) == count(own)};
}

void LeafVotes::tick() {
  if (!poll_) return begin();
  Poll& poll = *poll_;
  if (!is_valid(poll)) return poll_.reset();
  const bool waits = poll.source ? node_.peers.up(*poll.source) : poll.votes.size() < poll.asked;
  if (waits && node_.now.monotonic < poll.until) return;
  if (poll.source) {
    if (waits) rows_within_ = std::min(rows_within_ * 2, kRowsWithinMax);
    return poll_.reset();
  }
  look_at_next_dispute(poll);
  if (!poll.source && poll.next_leaf == kTreeLeaves) poll_.reset();
}

// Begins a vote on the leaf digests of the next partition that differs between replicas (round robin).
void LeafVotes::begin() {
  if (held_.differing.empty() || node_.now.monotonic < paused_until_) return;
  const auto next = held_.differing.lower_bound({next_partition_, NodeNumber{}});
  if (next == held_.differing.end()) {
    next_partition_ = {};
    ++rounds_;
    paused_until_ = node_.now.monotonic + kPause;
    return;
  }
  const Partition& partition = *partitions_.at(next->first);
  next_partition_ = PartitionId{static_cast<uint16_t>(raw(partition.id) + 1)};
  Poll poll;
  poll.partition = partition.id;
  poll.clock = partition.data().clock();
  if (!is_valid(poll)) return;
  poll.votes.emplace(node_.self, leaf_digests(partition));
  poll.asked = 1;
  poll.until = node_.now.monotonic + kVotesWithin;
  const AskLeafVote ask{partition.id, crdt::hash_of_clock(poll.clock)};
  for (const topology::Region& region : node_.topology.regions)
    for (const NodeNumber replica : node_.rings.replicas(region.id, partition.id)) {
      ++poll.replicas;
      if (replica == node_.self || !node_.peers.up(replica)) continue;
      ++poll.asked;
      work_.out.send(replica, ask);
    }
  poll_ = std::move(poll);
}

bool LeafVotes::is_valid(const Poll& poll) const {
  const Partition& partition = *partitions_.at(poll.partition);
  return node_.own.standing == Standing::vote && is_comparable(node_, partition) &&
         partition.data().clock() == poll.clock;
}

void LeafVotes::on_vote(NodeNumber from, const LeafVote& m) {
  crdt::LeafSums digests = crdt::sums_of(m.digests);
  if (poll_ && poll_->partition == m.partition && digests.size() == kTreeLeaves)
    poll_->votes.emplace(from, std::move(digests));
}

void LeafVotes::look_at_next_dispute(Poll& poll) {
  const crdt::LeafSums& own = poll.votes.at(node_.self);
  const auto is_disputed = [&](uint32_t leaf) {
    return std::ranges::any_of(poll.votes, [&](const auto& vote) { return vote.second[leaf] != own[leaf]; });
  };
  while (poll.next_leaf < kTreeLeaves && !is_disputed(poll.next_leaf)) ++poll.next_leaf;
  if (poll.next_leaf == kTreeLeaves) return;
  const uint32_t leaf = poll.next_leaf++;
  // The local digest may not match the local rows. The scrub repairs that, but could take hours to notice.
  const auto rows = read_leaf_and_clear_damage(*partitions_.at(poll.partition), leaf);
  if (rows && !rows->whole) note_missing(node_, held_, poll.partition, {leaf});

  std::vector<uint64_t> votes;
  votes.reserve(poll.votes.size());
  for (const auto& vote : poll.votes) votes.push_back(vote.second[leaf]);
  const auto rival = find_rival(own[leaf], votes, poll.replicas, rounds_);
  if (!rival || !node_.store.has_room()) return;
  std::vector<NodeNumber> holders;
  for (const auto& vote : poll.votes)
    if (vote.second[leaf] == rival->digest) holders.push_back(vote.first);
  poll.source = holders[rounds_ % holders.size()];
  poll.rival = *rival;
  poll.until = node_.now.monotonic + rows_within_;
  work_.out.send(*poll.source, AskLeaf{poll.partition, leaf});
}

// Reads a leaf's rows. As in the scrub, a corrupt row counts as missing and does not reset the partition.
std::optional<crdt::Replica::LeafRows> LeafVotes::read_leaf_and_clear_damage(const Partition& partition,
                                                                             uint32_t leaf) {
  auto rows = partition.data().leaf_rows(leaf, Scrub::kLeafBytesMax);
  held_.damaged.erase(partition.id);
  return rows;
}

void LeafVotes::on_leaf(NodeNumber from, const Leaf& m, Partition& partition) {
  if (!poll_ || poll_->source != from || poll_->partition != m.partition || poll_->next_leaf != m.leaf + 1)
    return;
  poll_->source.reset();
  rows_within_ = kRowsWithin;
  const auto theirs = rank_of_leaf(m.rows);
  if (!is_valid(*poll_) || !theirs || theirs->digest != poll_->rival.digest) return;
  if (poll_->rival.tied) {
    const auto own = read_leaf_and_clear_damage(partition, m.leaf);
    const auto mine = own && own->whole ? rank_of_leaf(own->rows) : std::nullopt;
    if (!mine || mine->order() >= theirs->order()) return;
  }
  copy(m, from, partition);
}

void LeafVotes::copy(const Leaf& m, NodeNumber from, Partition& partition) {
  if (!node_.store.has_room()) return;
  const bool copied = partition.data().repair_leaf(m.leaf, m.clock, m.whole, m.rows, true);
  held_.damaged.erase(partition.id);
  storage::Batch batch;
  held_.rows.drain(batch);
  if (!copied) return;
  partition.note_changed();
  partition.changes.note_repair(node_.data_time_ms());
  partition.conflicts.begin_again(crdt::Leaves().set(m.leaf), batch);
  if (!batch.empty()) journal_.commit(std::move(batch));
  ++work_.counted.leaves_mended;
  node_.note(LogLevel::warn,
             "rows were replaced by those of other replicas partition=" + std::to_string(raw(m.partition)) +
                 " leaf=" + std::to_string(m.leaf) + " peer=" + node_.name_of(from) +
                 " tied=" + (poll_->rival.tied ? "yes" : "no"));
}

}  // namespace atolldb::region
