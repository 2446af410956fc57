#pragma once
// The scripted run of rule 56 of docs/internals/replication.md. run_failover() knows it by name.

#include <cstdint>

namespace atolldb::sim {

// Stops, kills, cuts off and restarts nodes under load. Throws if redirections form a loop, if the slot maps
// do not follow within a second, or if planned work fails a request.
void slot_maps_follow(uint64_t seed);

}  // namespace atolldb::sim
