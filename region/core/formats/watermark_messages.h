#pragma once
// The messages with which a node handles the watermarks of all its partitions at once
// (docs/internals/replication.md, rule 110). message.h lists their type numbers.

#include <utility>
#include <vector>

#include "crdt/base/ids.h"
#include "crdt/causality/hlc.h"

namespace atolldb::region {

struct RaiseAll {  // Stands for a Raise of each of these partitions.
  crdt::Hlc stamp;
  std::vector<std::pair<PartitionId, Epoch>> epochs;
  void fields(auto& io) { io(stamp, epochs); }
};
struct RaisedAll {  // Answers RaiseAll, and omits the partitions in which the replica refuses the epoch.
  crdt::Hlc stamp;
  std::vector<std::pair<PartitionId, Epoch>> epochs;
  void fields(auto& io) { io(stamp, epochs); }
};

// In each of these partitions, this region has committed all that `region` has shown up to `stamp`.
struct SharedWatermark {
  RegionId region{};
  crdt::Hlc stamp;
  std::vector<PartitionId> partitions;
  void fields(auto& io) { io(region, stamp, partitions); }
};
struct Covered {  // Tells a follower which watermarks of other regions this region has reached.
  std::vector<SharedWatermark> watermarks;
  void fields(auto& io) { io(watermarks); }
};

struct TokenIssued {  // A client has got a token with this recent timestamp, so rounds have to be frequent.
  crdt::Hlc stamp;
  void fields(auto& io) { io(stamp); }
};

}  // namespace atolldb::region
