#pragma once
// The coordinator's half of blocking pops (docs/internals/replication.md, rule 43). Whenever an awaited key
// may have changed, as many waits are woken as the key has items. A wake-up promises nothing: the client then
// sends a pop, for which KeyWaits keeps the items for a moment. Owned by Waiters.

#include <functional>

#include "region/core/formats/message.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class WakeUps {
 public:
  using Send = std::function<void(NodeNumber to, const ItemWait& ready)>;

  static constexpr Duration kKeptFor = Duration::seconds(3);  // since the wait was last repeated

  WakeUps(const NodeState& node, Work& work, HeldPartitions& partitions)
      : node_(node), work_(work), partitions_(partitions) {}

  // Takes a step that the client's node has sent to all replicas of the key. Followers keep the waits too, so
  // that the clients keep their order after an election.
  void on(NodeNumber from, const ItemWait& wait);
  // Looks at the keys that have changed. `send` may call on().
  void run(const Send& send);

 private:
  bool coordinates(PartitionId id) const;
  void wake(const Key& key, const Send& send);

  const NodeState& node_;
  Work& work_;
  HeldPartitions& partitions_;
};

}  // namespace atolldb::region
