#pragma once
// The timers of nodes and clients allow for the distance between the sites of a stretched region (rule 71 of
// docs/internals/replication.md). The allowance is fixed, so that a cut link cannot change any timer.

#include "crdt/base/time.h"
#include "topology/topology.h"

namespace atolldb::topology {

// Returns the longest supported round trip inside a region. Timers neglect that of a local network.
inline Duration site_distance(const Topology& topology) {
  return topology.is_stretched() ? Duration::millis(300) : Duration{};
}

}  // namespace atolldb::topology
