#pragma once
// Redis clients cache a few keys with CLIENT TRACKING, beside a plan's clients and under its faults (rule 86
// of docs/internals/replication.md). Writers in all regions set, delete and expire those keys.
//
// Once a later read in the client's region has returned another value, the client must drop its value within
// five seconds. A paused node can send nothing, so its clients get one further second after the pause.

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/plan.h"

namespace atolldb::sim {

// Adds the story to a plan, with a kill, a pause and a new node in the first region. Requires: a spare node.
void plan_cache_story(Plan& plan);

// Starts the clients, which the returned function owns. That function ends them after the faults have ended.
std::function<Verdict()> begin_cache_story(World& world, const Plan& plan);

}  // namespace atolldb::sim
