#pragma once
// Lets one replica of a new or recovering region fetch a partition from other regions, while the other
// replicas copy the partition from that replica (docs/internals/replication.md, rule 95). Memory owns it.
//
// Another replica's sync stands for this replica's own sync only under two conditions. The sync began after
// this process had started, and this replica has every update that the other replica had after the sync.
// A replica waits only for replicas before it in the preference list, so no two wait for each other.

#include <map>
#include <optional>
#include <set>
#include <vector>

#include "region/core/repair/exchange.h"

namespace atolldb::region {

class SharedFetches {
 public:
  SharedFetches(const NodeState& node, Work& work, Exchanges& exchanges)
      : node_(node), work_(work), exchanges_(exchanges) {}

  struct Outcome {
    bool must_fetch = false;               // No other replica is left to wait for.
    std::vector<NodeNumber> sources = {};  // This replica now has the data of these remote voters.
    crdt::Hlc covered = {};                // That data covers this watermark of this region.
  };
  // Takes the next step towards the other regions' data. The caller repeats the call while it lacks the data.
  Outcome advance(const Partition& partition);
  // This replica has completed a sync of its recovery.
  void on_pulled(const Partition& partition, const Exchanges::Pulled& pulled);
  void on_ask(NodeNumber from, const AskFetch& ask, const Partition& partition, bool is_fetching);
  void on_state(NodeNumber from, const FetchState& state);
  void forget(PartitionId partition);
  void forget_all();

 private:
  struct Wait {
    NodeNumber replica{};
    Instant progressed, asked{INT64_MIN / 2};
    uint64_t progress = 0;
    uint32_t copies = 0;
    std::optional<FetchState> result = {};
  };
  struct Copy {
    std::set<NodeNumber> passed;
    Wait wait;
  };
  struct Fetch {
    std::map<NodeNumber, uint32_t> processes;  // These processes ran before the first remote sync began.
    std::set<NodeNumber> sources;
    crdt::DotSet clock;
    crdt::Hlc covered;
  };

  std::optional<NodeNumber> fetcher(const Partition& partition, const Copy& copy) const;
  void begin_fetch(const Partition& partition);

  const NodeState& node_;
  Work& work_;
  Exchanges& exchanges_;
  std::map<PartitionId, Copy> copies_;
  std::map<PartitionId, Fetch> fetches_;
};

}  // namespace atolldb::region
