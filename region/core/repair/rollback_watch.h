#pragma once
// Detects that a running node has returned to an earlier state, as a reverted virtual machine does (rule 102
// of docs/internals/replication.md; tests/model/disaster_model.py). `Memory` owns this class.
//
// Two incarnations count in turns: each sends one more than the highest turn that it has received. A turn
// thus exceeds the receiver's last turn by more than one only if the receiver has forgotten what it has sent.
// That holds whatever the clocks say, and however messages are lost, repeated or reordered.

#include <cstdint>
#include <map>

#include "region/core/state/node_state.h"

namespace atolldb::region {

class RollbackWatch {
 public:
  RollbackWatch(const NodeState& node, Work& work) : node_(node), work_(work) {}

  void tick();
  // Tells a peer that may have been rolled back what this node has heard, ahead of any further vote.
  void tell_early(const Peer& peer);
  // Returns whether the message proves that this node was rolled back.
  bool hear(const Peer& peer, const Witnessed& message);

 private:
  struct Turns {
    uint32_t own = 0, other = 0;  // These are the randoms of the two incarnations.
    uint64_t sent = 0, received = 0;
    Instant told{INT64_MIN / 2};
  };

  Turns& open_turns(const Peer& peer);
  void tell(const Peer& peer, Duration interval);

  const NodeState& node_;
  Work& work_;
  std::map<NodeNumber, Turns> turns_;
};

}  // namespace atolldb::region
