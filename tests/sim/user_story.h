#pragma once
// Operators change users at any node, beside a plan's clients and under its faults (rule 61 of
// docs/internals/replication.md). Each change also gives a password of its own to the user "witness", so any
// copy of the users tells which changes it has. The judge requires the following:
//
// - Every copy that a node stores grants exactly what its changes imply, and has all of the previous copy.
// - A change is acknowledged only when enough nodes have stored it, and a rejected change is never stored.
// - In the end all nodes have the same users. An acknowledged change can be lost only with a disk or region.

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/faults.h"

namespace atolldb::sim {

// Starts the operators, which the returned function owns. That function judges the users after the faults
// have ended.
std::function<Verdict()> begin_user_story(World& world, const Plan& plan, const Faults& faults);

}  // namespace atolldb::sim
