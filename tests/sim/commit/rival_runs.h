#pragma once
// Scripted runs in which a node fails or stops under transactions on the same keys. A run throws if a
// transaction then takes longer than a failover. After a failure, a lock may have to expire as well.

#include <cstdint>

namespace atolldb::sim {

void node_fails_under_rivals(uint64_t seed);
void node_stops_under_rivals(uint64_t seed);

}  // namespace atolldb::sim
