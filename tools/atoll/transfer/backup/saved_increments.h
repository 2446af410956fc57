#pragma once
// The increments that the sums of a backup include. A region that lacks one of them would count it twice if
// it arrived after the restore (docs/internals/backup.md, rule 7).

#include <map>
#include <set>
#include <string>
#include <vector>

#include "crdt/causality/dot_set.h"
#include "crdt/deltas/piece.h"
#include "tools/atoll/connect/cluster.h"

namespace atolldb::tools::backup {

class SavedIncrements {
 public:
  using Names = std::vector<std::string>;

  // The user must be allowed to read all keys with the prefix.
  SavedIncrements(const Cluster& cluster, const Bytes& prefix);

  void add(const crdt::Piece& piece);
  bool empty() const { return partitions_.empty(); }
  // Returns true if the cluster's own region has all of the increments.
  bool are_in_own_region();
  // Waits until the own region has each increment that any replica there or in the other regions has. Every
  // replica must answer, except for the lost nodes.
  Status await_replicas(const Names& other_regions, const Names& lost_nodes);

 private:
  struct Partition {
    Key key;                                         // a key that the user may read
    crdt::DotSet saved;                              // each actor's dots up to its highest saved dot
    std::map<NodeNumber, crdt::DotSet> own, others;  // the saved dots that each replica has reported
  };

  // Returns a key in the partition of `saved`, which must have the prefix. Inspecting the saved key instead
  // would make all replicas walk through the key's items at the same time.
  Key unused_key_beside(const Key& saved);
  // Asks the region's replicas for their version vectors. Adds the nodes that report none to `silent`.
  Status inspect(const std::string& region, std::set<std::string>& silent);
  // Also forgets the partitions in which the own region has all saved dots.
  Status inspect_own_region(std::set<std::string>& silent);
  // Whether W replicas of the own region have the dots, so that every later coordinator has them.
  bool has_quorum(const Partition& partition, const crdt::DotSet& dots) const;
  // Says why a saved increment could still arrive after the restore.
  Status check_replicas(const Names& other_regions, const Names& lost_nodes);

  const Cluster& cluster_;
  const Bytes prefix_;                           // of the unused keys
  std::vector<Key> unused_keys_;                 // by partition
  std::map<PartitionId, Partition> partitions_;  // those whose increments the own region may lack
};

}  // namespace atolldb::tools::backup
