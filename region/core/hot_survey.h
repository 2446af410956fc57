#pragma once
// Answers Op::hot: asks the other nodes of the region for their hot keys, and adds up their reports. A node
// counts only the requests of its own clients, so a forwarded request counts once. A node that cannot
// contribute is named in the reply, and is waited for at most kPatience. Owned by Node.

#include <map>
#include <vector>

#include "region/core/formats/message.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/routing/peer_survey.h"
#include "region/core/state/hot_keys.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class HotSurvey {
 public:
  static constexpr Duration kPatience = Duration::millis(500);
  static constexpr size_t kOpenMax = 32;

  HotSurvey(const NodeState& node, Work& work, const HeldPartitions& partitions, uint64_t seed)
      : node_(node), work_(work), partitions_(partitions), keys_(node.topology.placement, seed) {}

  // Counts a request of one of this node's clients.
  HotKeys& keys() { return keys_; }
  void begin(const ReplyTo& to);
  void on_asked(NodeNumber from, const AskHotKeys& asked);
  void on_answer(NodeNumber from, const HotAnswer& answer);
  void tick();

 private:
  struct Tally {
    std::vector<HotReport> reports;
    std::map<NodeNumber, const char*> missing;  // with UncountedNode::why
  };

  HotReport own_report() const;
  std::optional<NodeNumber> coordinator_to_report(const Partition& partition) const;
  Response finish(const Tally& tally);

  const NodeState& node_;
  Work& work_;
  const HeldPartitions& partitions_;
  HotKeys keys_;
  PeerSurvey<Tally> survey_{node_, work_, [this](const Tally& tally) { return finish(tally); }};
  uint64_t last_token_ = 0;
};

}  // namespace atolldb::region
