#pragma once
// Decides whether this node is slow: whether most of its links within the region have a lasting delay, while
// some other node is better connected (rule 20 of docs/internals/replication.md;
// tests/model/fitness_model.py). A slow node comes last in every preference list.
//
// Owned by Fitness. Each node judges only itself, and its peers adopt that verdict. Nodes with verdicts of
// their own could disagree for a long time, and would hand partitions back and forth meanwhile.

#include <map>
#include <optional>
#include <vector>

#include "region/core/formats/message.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class SlowWatch {
 public:
  // A node stays slow for this long after its links have recovered. The time doubles with each relapse.
  static constexpr Duration kProbation = Duration::seconds(30), kProbationMax = Duration::seconds(1920);

  explicit SlowWatch(const NodeState& node) : node_(node) {}

  // Returns whether the peer's verdict on itself has changed.
  bool note_report(NodeNumber from, const Delays& report);
  // Call this in every tick.
  void refresh();
  Delays report() const;

  // The node may be this node.
  bool is_slow(NodeNumber node) const { return (is_slow_ || !reports_.empty()) && is_reported_slow(node); }
  // Returns the peers whose link to this node is slow by the judgement of both ends.
  std::vector<NodeNumber> slow_links() const;
  // Returns for how long this node stays slow if no delay returns.
  Duration probation_left() const { return is_slow_ ? slow_until_ - node_.now.monotonic : Duration{}; }

 private:
  bool is_reported_slow(NodeNumber node) const;
  bool has_better_peer(size_t slow_links) const;
  void become_slow();

  const NodeState& node_;
  std::map<NodeNumber, Delays> reports_;  // Empty reports are left out.
  std::optional<Instant> worst_since_;
  Instant slow_until_{INT64_MIN / 2};
  Duration probation_ = kProbation;
  bool is_slow_ = false;
};

}  // namespace atolldb::region
