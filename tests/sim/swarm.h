#pragma once
// Draws the plan of a run without a scenario file. Each seed switches a random subset of all features and
// faults on, and leaves the others out (Groce et al., "Swarm Testing", 2012). A run with few features reaches
// deep states of these features, and a run with many features crosses them.
//
// Some features need a certain cluster and a certain fault before they occur. A detour, for example, needs
// three regions and a lasting cut between two of them. The plan provides both.

#include <cstdint>

#include "tests/sim/plan.h"

namespace atolldb::sim {

Plan draw_swarm(uint64_t seed);
// Leaves out race reports, extents and fences, whose messages would change the run of a seed that is known to
// reach a fault.
Plan draw_recorded_swarm(uint64_t seed);
// Draws a small cluster with a kill and a long cut, in which clients cache keys (cache_story.h).
Plan draw_cache_swarm(uint64_t seed);

}  // namespace atolldb::sim
