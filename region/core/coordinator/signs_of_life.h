#pragma once
// How others know that a node is there, and what it can do: every frame begins with that, and where there is
// nothing to say a frame goes out for it alone.

#include <array>

#include "region/core/coordinator/fitness.h"
#include "region/core/formats/message.h"
#include "region/core/state/node_state.h"

namespace atolldb::region {

class SignsOfLife {
 public:
  SignsOfLife(const NodeState& node, Work& work, Fitness& fitness);

  FrameHeader header() const;
  // With each tick.
  void beat();
  // Rule 20: whom this node works with. At once where it has changed; `again`: it may have been lost.
  void tell_hearing(bool again);
  // A hash of what must be equal on all nodes.
  uint64_t cluster() const { return cluster_; }

 private:
  const NodeState& node_;
  Work& work_;
  Fitness& fitness_;
  const uint64_t cluster_;
  Hearing told_;                // to the others of the region, last
  std::array<bool, 7> said_{};  // the flags of the header, as the peers of the region have heard them
  uint64_t said_rows_ = 0;      // of a large update, as all peers have heard it
};

}  // namespace atolldb::region
