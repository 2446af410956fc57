#pragma once
// The nodes without which a change of a region's ring cannot end (docs/internals/replication.md, rule 21).
// `atoll topology apply` and the steward check them before they begin a change.

#include <cstdint>
#include <functional>
#include <map>
#include <vector>

#include "topology/topology.h"

namespace atolldb::topology {

// Returns the newcomers: the nodes that get partitions, each with the number of those partitions.
std::map<NodeNumber, uint32_t> find_newcomers(const Topology& from, const Topology& to, RegionId region);

// Estimates the bytes that each newcomer gets beyond `usual_bytes` for each partition, because a whole
// database or a large hash tag moves to it. `data_bytes` has the data sizes of the nodes that are known. A
// partition can be large only if all its replicas have more data than their number of partitions explains.
std::map<NodeNumber, uint64_t> estimate_extra_bytes(const Topology& from, const Topology& to, RegionId region,
                                                    const std::map<NodeNumber, uint64_t>& data_bytes,
                                                    uint64_t usual_bytes);

struct MissingVoters {
  std::vector<NodeNumber> nodes;  // of one partition; empty if every partition can leave its old ring
  bool hold_writes = false;       // They are W or more, so some writes may be on their disks alone.
};

// A partition leaves its old ring once the replicas that have not voted are too few to act alone. With w = n
// or r = 1, every replica has to vote.
MissingVoters find_missing_voters(const Topology& from, const Topology& to, RegionId region,
                                  const std::function<bool(NodeNumber)>& is_silent);

// Returns the regions of both topologies in which some partition has other replicas or other quorums.
std::vector<RegionId> regions_that_move(const Topology& from, const Topology& to);

// Returns the nodes of `from` that `to` lacks, although `to` has their region.
std::vector<NodeNumber> removed_nodes(const Topology& from, const Topology& to);

}  // namespace atolldb::topology
