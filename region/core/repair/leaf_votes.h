#pragma once
// Repairs replicas that hold different rows under equal clocks (rule 25 of docs/internals/replication.md).
// A merge cannot do that: it would take every row that one side lacks for deleted. So the replicas of all
// regions vote on each leaf of the hash tree, and a replica that is outvoted copies the leaf.
//
// A replica changes only its own rows, and only while its clock equals that of every voter. One poll runs at
// a time, and it handles one leaf per tick. Owned by Comparisons.

#include <map>
#include <optional>
#include <vector>

#include "crdt/deltas/difference.h"
#include "region/core/formats/message.h"
#include "region/core/replica/partition.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

// Whether the digests of `partition` must equal those of every replica with the same clock.
bool is_comparable(const NodeState& node, const Partition& partition);
// The lower half of each leaf's digest.
crdt::LeafSums leaf_digests(const Partition& partition);

// A digest of a leaf that has at least as many votes as the replica's own.
struct RivalLeaf {
  uint64_t digest = 0;
  bool tied = false;  // the rows themselves decide
};
// `votes` includes `own`. More than half of all `replicas` always win. Fewer win only if every replica has
// voted, because the silent ones could otherwise be the majority. `turn` chooses among equal rivals.
std::optional<RivalLeaf> find_rival(uint64_t own, const std::vector<uint64_t>& votes, size_t replicas,
                                    size_t turn);

class LeafVotes {
 public:
  static constexpr Duration kVotesWithin = Duration::seconds(3);
  static constexpr Duration kPause = Duration::seconds(5);  // after all differing partitions had a poll
  // The timeout for a leaf's rows doubles whenever it passes, because a leaf may be large and a link slow.
  static constexpr Duration kRowsWithin = Duration::seconds(10), kRowsWithinMax = Duration::seconds(1280);

  LeafVotes(const NodeState& node, Work& work, Journal& journal, HeldRows& held, const Partitions& partitions)
      : node_(node), work_(work), journal_(journal), held_(held), partitions_(partitions) {}

  void tick();
  // Requires: the vote is for the present clock of its partition.
  void on_vote(NodeNumber from, const LeafVote& m);
  void on_leaf(NodeNumber from, const Leaf& m, Partition& partition);

 private:
  struct Poll {
    PartitionId partition{};
    crdt::DotSet clock;
    size_t replicas = 0;                         // in all regions
    size_t asked = 0;                            // votes that are expected, with this node's own
    std::map<NodeNumber, crdt::LeafSums> votes;  // with this node's own
    Instant until;                               // the timeout of the votes, or of the rows
    uint32_t next_leaf = 0;
    std::optional<NodeNumber> source;  // it was asked for the leaf before `next_leaf`
    RivalLeaf rival;
  };

  void begin();
  bool is_valid(const Poll& poll) const;
  void look_at_next_dispute(Poll& poll);
  std::optional<crdt::Replica::LeafRows> read_leaf_and_clear_damage(const Partition& partition,
                                                                    uint32_t leaf);
  void copy(const Leaf& m, NodeNumber from, Partition& partition);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  HeldRows& held_;
  const Partitions& partitions_;
  std::optional<Poll> poll_;
  PartitionId next_partition_{};
  size_t rounds_ = 0;  // through all differing partitions
  Instant paused_until_{INT64_MIN};
  Duration rows_within_ = kRowsWithin;
};

}  // namespace atolldb::region
