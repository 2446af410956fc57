#pragma once
// The state that all parts of one coordinator share during its term of office.
//
// Invariants:
// - The epoch never changes. A node that coordinates the partition again does so with a new Term.
// - A candidate becomes active at most once, and a deposed coordinator stays deposed.

#include <set>

#include "region/core/operations/replies.h"
#include "region/core/quorum/quorum.h"
#include "region/core/quorum/verdicts.h"

namespace atolldb::region {

// These limit the uncommitted updates of one partition, and of all partitions of a node.
inline constexpr size_t kUncommittedMax = 65'536, kUncommittedOfNodeMax = 262'144;

// Makes the node's later timestamps exceed that of another node, as far as the TTLs of its keys allow.
void follow_stamp(const NodeState& node, Work& work, crdt::Hlc stamp);

struct Term {
  Term(const NodeState& node_in, Work& work_in, Partition& partition_in, const Epoch& epoch_in,
       uint32_t stage)
      : node(node_in),
        work(work_in),
        partition(partition_in),
        epoch(epoch_in),
        quorum(node, node.rings.members(partition.id, stage)),
        verdicts(node, work, partition, quorum, epoch),
        replies(node, work, partition, epoch) {}

  const NodeState& node;
  Work& work;
  Partition& partition;
  const Epoch epoch;
  Quorum quorum;
  Verdicts verdicts;
  const Replies replies;
  bool active = false;  // The candidate has won the election.
  uint64_t syncs = 0;   // Counts the anti-entropy syncs that were merged during this term.
  // The latest horizon has passed these updates: all replicas have them, and all concurrent updates are
  // committed here (horizons.h).
  crdt::DotSet horizon = {};
  Instant horizon_at{INT64_MIN};
  // Prepared updates have these dots. Like pending writes, they may be acknowledged, but are in no row yet.
  std::set<Dot> reserved_dots = {};
  Instant needs_all_until{INT64_MIN};  // Until this time, no follower's stream is withheld (rule 116).

  Instant now() const { return node.now.monotonic; }
  // Records that a request waits for more replicas than those without a gap.
  void note_need_of_all() { needs_all_until = now() + Duration::seconds(10); }
  // Returns whether a corrupt row has been read. If so, the partition must not answer any request.
  bool is_damaged() const { return node.held.damaged.contains(partition.id); }
  Dot next_dot(const Actor& actor) const { return {actor, partition.last_of(actor) + 1}; }
  Dot next_dot() const { return next_dot(node.actor()); }
  // Returns a timestamp above those of all the partition's updates. Unlike the time for request ids, it is
  // never deliberately set ahead of the wall clocks, because timestamps decide when keys expire.
  crdt::Hlc next_stamp() const;
  // Raises the partition's timestamp to those that the request's session has seen. A key that the session has
  // seen expire thus stays expired in every region.
  void raise_to_seen(const Request& request) const;
  // Returns whether the partition and the node are below 1/`divisor` of their limits for uncommitted updates.
  bool has_few_uncommitted(size_t divisor = 1) const {
    return partition.commits.count_uncommitted() < kUncommittedMax / divisor &&
           work.load.uncommitted < kUncommittedOfNodeMax / divisor;
  }
  // New updates also wait until W replicas have the election's decisions on conditional writes (rule 12).
  bool may_enter() const { return has_few_uncommitted() && verdicts.missing() == 0; }
};

}  // namespace atolldb::region
