#pragma once
// Runs in which the links of some nodes have a lasting delay (rule 20 of docs/internals/replication.md). They
// are a part of failover_runs(), and throw std::runtime_error if an expectation does not hold.

#include <cstdint>

namespace atolldb::sim {

// Slow nodes hand their partitions over under load, delay no other client, and take the partitions back.
void slow_nodes_hand_over(uint64_t seed);
// A node whose delay comes and goes gets its partitions back later and later.
void delay_comes_and_goes(uint64_t seed);
// Distant sites, a delay of all links, busy event loops and large values make no node slow.
void other_delays_move_nothing(uint64_t seed);

}  // namespace atolldb::sim
