#pragma once
// Runs with checked writes (rule 58 of docs/internals/replication.md). They are a part of failover_runs(),
// and throw std::runtime_error if an expectation does not hold. Even seeds use a cluster with slots.

#include <cstdint>

namespace atolldb::sim {

// Copies of each request race through all nodes, while nodes fail and the ring changes.
void retries_get_original_replies(uint64_t seed);
void context_names_own_write(uint64_t seed);

}  // namespace atolldb::sim
