#pragma once
// Judges which replica of a partition is to coordinate it (rule 20 of docs/internals/replication.md). A node
// that sends heartbeats may hear nobody, or be heard by some and not by others. So the nodes of a region tell
// each other whom they cannot work with, and a partition belongs to the replica that most others can work
// with; among equals, to the first of its preference list, in which the replicas of the home zone come first
// (rule 71), or else the matching replica (rule 93), and slow nodes come last. A coordinator that enough
// others can work with is left alone.
//
// Owned by Node. Nothing here bears on safety: a wrong judgement costs a takeover.

#include <map>
#include <optional>

#include "crdt/base/small_vector.h"
#include "region/core/cluster/members.h"
#include "region/core/coordinator/slow_watch.h"
#include "region/core/formats/message.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Fitness {
 public:
  // A node that comes back takes its partitions again once it has been there for so long.
  static constexpr Duration kReturnAfter = Duration::seconds(3);
  // One whose process ran on while it was silent may fall silent again. For so long it is preferred to
  // nobody; where it does so soon after that, for twice as long.
  static constexpr Duration kShaky = Duration::seconds(30), kShakyMax = Duration::seconds(1920);

  Fitness(const NodeState& node, Peers& peers) : node_(node), peers_(peers), slow_(node) {}

  // -- what is known of the region's nodes
  // True: it says something new.
  bool note_report(NodeNumber from, const Hearing& report);
  // It is up again. `same`: the process that had been down.
  void note_return(NodeNumber peer, bool same);
  // Returns whether the node, which may be this node, is catching up by any current report.
  bool is_catching_up(NodeNumber node) const;
  const SlowWatch& slow_watch() const { return slow_; }
  // The report for the other nodes, and its form for one of them: padded if that node has been silent of
  // late, or if another one does not work well with one of the two. Heartbeats would pass where values do
  // not, and nothing else might be sent there until somebody coordinates.
  Hearing report() const;
  Hearing padded(NodeNumber to, const Hearing& report) const;
  // Called in every tick, before anybody is judged.
  void refresh();

  // -- who is to coordinate
  // Returns the replica that leads the partition's preference list by rule 93, or node 0. `highest` is the
  // partition's highest known epoch. first() and better() take the result as `matching`.
  NodeNumber matching_replica(PartitionId partition, const Epoch& highest) const;
  // The replica that should take the partition over; none if no replica that is up has a vote.
  std::optional<NodeNumber> first(const Members& members, NodeNumber matching = {}) const;
  // Whether the holder of an epoch may still serve under it.
  bool holds(const Members& members, const Epoch& epoch) const;
  // Whether this node hears enough replicas to become a coordinator: its epoch would only depose others.
  bool may_take_over(const Members& members) const;
  // To whom this node, which coordinates the partition, is to hand it over.
  std::optional<NodeNumber> better(const Members& members, NodeNumber matching = {}) const;

 private:
  using Preference = SmallVector<NodeNumber, 8>;
  Preference by_preference(const Members& members, NodeNumber matching) const;
  bool knows_that_it_matches(NodeNumber node) const;
  bool may_be_heir(NodeNumber node) const;
  bool is_settled() const;
  bool fit(NodeNumber node) const;
  bool has_room(NodeNumber node) const;
  bool is_shaky(NodeNumber peer) const;
  bool is_well() const;
  bool is_doubted(NodeNumber node) const;
  std::optional<Trouble> trouble(const Peer& peer) const;
  bool misses(NodeNumber node, NodeNumber other, Trouble least) const;
  bool linked(NodeNumber a, NodeNumber b, Trouble least = Trouble::apart) const;
  uint32_t links(NodeNumber node, const std::vector<NodeNumber>& replicas,
                 Trouble least = Trouble::apart) const;
  uint32_t links_of_late(const std::vector<NodeNumber>& replicas) const;

  const NodeState& node_;
  Peers& peers_;
  SlowWatch slow_;
  std::map<NodeNumber, Hearing> reports_;  // of nodes that make them: earlier versions do not
  struct Record {
    Duration shaky_for;
    Instant shaky_until{INT64_MIN / 2};
  };
  std::map<NodeNumber, Record> records_;
  std::optional<Instant> began_;
  Instant reports_changed_{INT64_MIN / 2};
  bool all_well_ = false;  // nobody has any trouble: the preference list decides
};

}  // namespace atolldb::region
