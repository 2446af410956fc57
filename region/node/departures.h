#pragma once
// Nodes that the topology file has no more, and that are still there. They forward requests until they know
// that no partition counts them, and drain then. `atoll topology apply` makes the others forget them as soon
// as all partitions have arrived: that news waits for them, or their last requests would stay without an
// answer.

#include <algorithm>
#include <cstdint>
#include <utility>

#include "region/core/state/node_state.h"

namespace atolldb::node {

class Departures {
 public:
  explicit Departures(const region::NodeState& state) : state_(state) {}

  // Asked while all partitions that this node coordinates, so many, have arrived. False some seconds after
  // the last one came in any case: a node that hangs holds up nobody. A node's notice period does not count.
  bool keep_waiting(size_t arrived) {
    const auto takes_requests = [this](const auto& peer) {
      return peer.second.up && !peer.second.leaving && state_.revision.file.find(peer.first) == nullptr;
    };
    if (std::ranges::none_of(state_.peers.all(), takes_requests)) return false;
    const auto gives_notice = [](const auto& peer) { return peer.second.up && peer.second.gives_notice; };
    const std::pair progress(state_.revision.number, arrived);
    if (std::exchange(progress_, progress) != progress ||
        std::ranges::any_of(state_.peers.all(), gives_notice))
      since_ = state_.now.monotonic;
    return state_.now.monotonic - since_ < kWithin;
  }

 private:
  static constexpr Duration kWithin = Duration::seconds(10);

  const region::NodeState& state_;
  std::pair<uint64_t, size_t> progress_;  // the last call's revision number, and its number of partitions
  Instant since_;
};

}  // namespace atolldb::node
