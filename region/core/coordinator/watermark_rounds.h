#pragma once
// Makes a watermark for all partitions that this node coordinates, with one log record and one message for
// each follower (docs/internals/replication.md, rule 110). A *round* only shares these costs: each
// partition's Watermarks still counts its own votes, waits for its own updates, and repeats a lost request.
// wan::Streams decides when a round is due. Node owns this object.

#include "region/core/coordinator/coordinators.h"

namespace atolldb::region {

class WatermarkRounds {
 public:
  WatermarkRounds(const NodeState& node, Work& work, HeldPartitions& partitions, Coordinators& coordinators)
      : node_(node), work_(work), partitions_(partitions), coordinators_(coordinators) {}

  // Leaves out the partitions that are still making a watermark, or whose timestamp is above `stamp`. Does
  // nothing before format 17. Requires: this node's clock has issued `stamp`.
  void begin(crdt::Hlc stamp);
  // Records that a client has got a token with this timestamp of this region. If no round may have covered
  // the timestamp yet, all nodes of the region make frequent rounds for a while.
  void note_token(crdt::Hlc stamp);

 private:
  const NodeState& node_;
  Work& work_;
  HeldPartitions& partitions_;
  Coordinators& coordinators_;
  Instant next_notice_{INT64_MIN / 2};
};

}  // namespace atolldb::region
