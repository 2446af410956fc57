#pragma once
// A scripted run in which a node fails under large transactions on the same keys. The run throws if a
// transaction then takes longer than a failover and the expiry of a lock.

#include <cstdint>

namespace atolldb::sim {

void node_fails_under_rivals(uint64_t seed);

}  // namespace atolldb::sim
