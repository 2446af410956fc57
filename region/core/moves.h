#pragma once
// Topology files that come while the node runs, and partitions that come and go with them (rule 21 of
// docs/internals/replication.md).

#include <cstdint>
#include <functional>
#include <utility>

#include "region/core/coordinator/coordinators.h"
#include "region/core/formats/message.h"
#include "region/core/repair/exchange.h"
#include "region/core/repair/hints.h"
#include "region/core/replica/held_partitions.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class Moves {
 public:
  // `adopt`: NodeState::adopt(). `drain`: nobody needs this node any more.
  Moves(const NodeState& node, Work& work, Journal& journal, Peers& peers, HeldPartitions& partitions,
        Coordinators& coordinators, Exchanges& exchanges, Hints& hints,
        std::function<void(const topology::Revision&)> adopt, std::function<void()> drain)
      : node_(node),
        work_(work),
        journal_(journal),
        peers_(peers),
        partitions_(partitions),
        coordinators_(coordinators),
        exchanges_(exchanges),
        hints_(hints),
        adopt_(std::move(adopt)),
        drain_(std::move(drain)) {}

  // Errc::refused: it is not a file for this node.
  Status adopt(const topology::Revision& revision);
  // Another file counts since the last call.
  bool take_revised() { return std::exchange(revised_, false); }
  void tell_revision(NodeNumber to);
  void on_revised(NodeNumber from, const Revised& m);

  // Once a second.
  void look(uint64_t seconds);
  // Whether what is said of the partition under this epoch can be taken in.
  bool reset_if_left(Partition& partition, const Epoch& epoch);

 private:
  bool leave(Partition& partition);

  const NodeState& node_;
  Work& work_;
  Journal& journal_;
  Peers& peers_;
  HeldPartitions& partitions_;
  Coordinators& coordinators_;
  Exchanges& exchanges_;
  Hints& hints_;
  const std::function<void(const topology::Revision&)> adopt_;
  const std::function<void()> drain_;
  bool revised_ = false;
};

}  // namespace atolldb::region
