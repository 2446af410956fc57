#pragma once
// The increments that the sums of a backup include. A region that lacks one of them would count it twice if
// it arrived after the restore (docs/internals/backup.md, rule 7).

#include <cstdint>
#include <map>

#include "crdt/deltas/piece.h"
#include "tools/atoll/backup/cluster.h"

namespace atolldb::tools::backup {

class SavedIncrements {
 public:
  explicit SavedIncrements(const Cluster& cluster) : cluster_(cluster) {}

  void add(const crdt::Piece& piece);
  bool empty() const { return partitions_.empty(); }
  // Returns true if W replicas of each partition in the cluster's own region have all of the increments, so
  // that every later coordinator has them. A replica that does not answer counts as one that lacks them.
  Result<bool> are_in_own_region() const;

 private:
  struct Partition {
    Key key;                         // a key that the user may read
    std::map<Actor, uint64_t> last;  // the highest saved dot of each actor
  };

  const Cluster& cluster_;
  std::map<PartitionId, Partition> partitions_;
};

}  // namespace atolldb::tools::backup
