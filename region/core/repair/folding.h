#pragma once
// Replaces the entries of finished starts in a partition's version vector by floors
// (docs/internals/replication.md, rule 38). Each coordinator folds the starts of its own region's nodes. It
// asks all nodes of all regions in two passes, and writes the fold if none has an obstacle (obstacles.h).
// Nothing here is durable: a new coordinator begins again. Owned by Node.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "region/core/formats/message.h"
#include "region/core/repair/hint_store.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Folding {
 public:
  static constexpr size_t kRoundsASecond = 64;
  static constexpr Duration kAnswersWithin = Duration::seconds(10);

  Folding(const NodeState& node, Work& work, HeldPartitions& partitions, const HintStore& hints)
      : node_(node), work_(work), partitions_(partitions), hints_(hints) {}

  void tick_second();
  void on(NodeNumber from, const AskFold& m);
  void on(NodeNumber from, const FoldAnswer& m);

  struct Round {
    AskFold question;  // Its number is even in the first pass, and odd in the second pass.
    std::set<NodeNumber> unanswered;
    Instant began;
  };
  // A partition that this node coordinates, and that has entries to fold.
  struct Wanted {
    crdt::DotSet floors;
    Instant due;  // of the next round
    std::optional<Round> round;
    FoldObstacle obstacle = FoldObstacle::none;  // that has ended the latest round
    NodeNumber obstacle_at{};
  };
  const std::map<PartitionId, Wanted>& wanted() const { return wanted_; }
  uint64_t folds() const { return folds_; }  // that this process has written

 private:
  // When this node first found that it had all the updates that a region wants to fold.
  struct Mark {
    uint64_t revision = 0, issued = 0;  // of the question
    uint64_t last_entered = 0;          // of the partition
  };

  bool is_to_fold(const Actor& actor) const;
  crdt::DotSet choose_floors(const Partition& partition) const;
  std::set<NodeNumber> whom_to_ask() const;
  FoldObstacle judge(const AskFold& question);
  void look_at(const Partition& partition, size_t& rounds_left);
  void begin_round(const Partition& partition, Wanted& wanted);
  void go_on(const Partition& partition, Wanted& wanted);
  void ask(const Round& round);
  void postpone(const Partition& partition, Wanted& wanted, NodeNumber at, FoldObstacle obstacle);
  bool write_fold(const Partition& partition, const crdt::DotSet& floors);
  void ask_for_horizon(const Partition& partition, size_t& rounds_left);

  const NodeState& node_;
  Work& work_;
  HeldPartitions& partitions_;
  const HintStore& hints_;
  std::map<PartitionId, Wanted> wanted_;
  std::map<std::pair<PartitionId, RegionId>, Mark> marks_;
  PartitionId last_{};  // The partitions take turns.
  uint64_t folds_ = 0;
};

}  // namespace atolldb::region
