#pragma once
// Clients of a database whose deletes win and of a small cache, which run beside a plan's clients and under
// its faults (rules 106 and 107 of docs/internals/replication/caches.md). All regions write and delete the
// same few strings and collections, and fill the cache with keys of all types. In some runs, an operator
// changes the settings.
//
// Each acknowledged delete must win, and FenceOracle judges what the replicas show and keep. In the end, no
// fence may remain, the cache must be within its limit, and the reported sizes must equal the stored rows.

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/faults.h"

namespace atolldb::sim {

// The story may delete this many long keys at once, so that their fences overflow.
inline constexpr size_t kOverflowKeys = 64, kOverflowKeyBytes = 12'000;

// Gives the plan's topology the settings of both databases.
void plan_fence_story(Plan& plan);

// Starts the clients, which the returned function owns. That function judges them after the faults have
// ended.
std::function<Verdict()> begin_fence_story(World& world, const Plan& plan, const Faults& faults);

}  // namespace atolldb::sim
