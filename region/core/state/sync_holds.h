#pragma once
// Records which updates the receivers of long syncs still need from this node's log (rule 113 of
// docs/internals/replication/syncs.md). Work owns this object.
//
// Invariants:
// - Holds only save work. Without a hold, a sync begins again or another sync follows.
// - Every hold ends unless its peer repeats it: soon if the peer is up, and later if the peer is down.

#include <map>
#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/base/time.h"
#include "crdt/causality/dot_set.h"

namespace atolldb::region {

struct NodeState;

class SyncHolds {
 public:
  struct OfPeer {
    std::map<PartitionId, crdt::DotSet> clocks;  // The peer needs the updates that these vectors lack.
    Instant heard, absent;  // These are the times of the latest request, and of the peer's latest absence.
  };

  void release(NodeNumber peer) { holds_.erase(peer); }
  void add(NodeNumber peer, const std::vector<std::pair<PartitionId, crdt::DotSet>>& clocks, Instant now);
  void expire(const NodeState& node);
  const std::map<NodeNumber, OfPeer>& all() const { return holds_; }

  // Returns whether this process is so young that it may not have heard the holds of its predecessor again.
  static bool may_be_incomplete(const NodeState& node);
  // Returns those of `dots` that have to stay in the backlog for a receiver in another region. They stem from
  // other regions, because the backlog waits for that receiver's region only with the updates of this region.
  crdt::DotSet withheld(const NodeState& node, PartitionId partition, const crdt::DotSet& dots) const;

 private:
  std::map<NodeNumber, OfPeer> holds_;
};

}  // namespace atolldb::region
