#pragma once
// For how long this node has missed each other node of its region (docs/internals/replication.md, rule 33).
// Time counts only while this node runs and works with most of its region. Otherwise the end of a long outage
// would take out the node that happens to come back last.

#include <map>
#include <optional>
#include <vector>

#include "region/core/state/node_state.h"

namespace atolldb::region {

class Absences {
 public:
  explicit Absences(const NodeState& node) : node_(node) {}

  // Called once a second. A node's time is forgotten only after the node has been up for `steady`, so that
  // the absences of a node that crashes again and again add up.
  void tick(Duration steady);

  // The number of the region's nodes with which this node works, including itself.
  size_t heard() const;
  bool is_most(size_t nodes) const { return 2 * nodes > node_.home().nodes.size(); }
  // For how long this node has been working with at most half of its region.
  Duration in_minority() const { return in_minority_; }
  // The nodes that are absent now, with their times.
  std::map<NodeNumber, Duration> missed() const;
  std::vector<NodeNumber> missed_for(Duration least) const;
  // The nodes that are out of the ring, and have been up for so long and vote.
  std::vector<NodeNumber> back_for(Duration least) const;

 private:
  bool is_there(NodeNumber node) const;

  const NodeState& node_;
  std::optional<Instant> looked_;
  Duration in_minority_;
  std::map<NodeNumber, Duration> missed_;
};

}  // namespace atolldb::region
