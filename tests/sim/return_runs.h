#pragma once
// Runs in which a node returns with a large backlog (rule 20 of docs/internals/replication.md). They are a
// part of failover_runs(), and throw std::runtime_error if an expectation does not hold.

#include <cstdint>

namespace atolldb::sim {

// Requests keep their latency while the node catches up, and the node then gets its partitions back.
void node_returns_far_behind(uint64_t seed);
// The replies to the node's own clients do not queue behind its backlog.
void returned_node_has_clients(uint64_t seed);
// The last report of a failed coordinator does not keep the node from getting its partitions back.
void coordinator_fails_during_return(uint64_t seed);

}  // namespace atolldb::sim
