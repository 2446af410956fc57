#pragma once
// Counts the partitions of the region for which this node sees no quorum (rule 109 of
// docs/internals/replication.md). A replica counts if it is up, is a voting member, and has no hung disk. A
// replica with a full disk counts only for reads. The survey covers all partitions, because a node forwards
// the requests for those that it does not hold. Readiness owns the survey.

#include <vector>

#include "region/core/node.h"

namespace atolldb::node {

class QuorumSurvey {
 public:
  struct Quorums {
    bool lacks_some = false;  // Some partition has too few replicas for its reads, its writes or an election.
    bool lacks_all = false;   // Every partition has too few replicas for reads, and also for writes.
    bool is_in_minority = false;  // Most nodes of the region are silent.
  };

  explicit QuorumSurvey(const region::Node& node) : node_(node) {}

  Quorums update(bool has_hung_disk);

 private:
  void count_partitions();
  // Returns whether the ring has at least `needed` replicas that count.
  bool has_replicas(const region::RingMembers& ring, uint32_t needed, bool for_writes = false) const;

  const region::Node& node_;
  // These nodes of the region do not count at all, or do not count for writes. Both lists are sorted.
  std::vector<NodeNumber> absent_, full_;
  Instant counted_at_{INT64_MIN / 2};
  Quorums quorums_;
};

}  // namespace atolldb::node
