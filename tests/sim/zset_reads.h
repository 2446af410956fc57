#pragma once
// Reads the keys of the load `sorted_sets` after a run, from each replica by itself. Digests do not cover the
// indexes of sorted sets, so equal digests say nothing about them.

#include "tests/sim/history.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

// Appends one `local` read of each key of `operations` for each running machine. Requires: the world has
// converged.
void read_sorted_keys(World& world, std::vector<Operation>& operations);

}  // namespace atolldb::sim
