#pragma once
// Readers of the change feed, which run beside a plan's clients and under its faults (rule 59 of
// docs/internals/replication.md). Each is a PartitionReader with a copy of its partition. Readers pause,
// restart from saved positions, and move to other regions. The judge requires the following:
//
// - After each complete page, the copy equals the rows from which the coordinator has read that page.
//   TrueKey::aged describes the only exception, which does not apply to the last page.
// - A complete page has the writes that its region had acknowledged before the request.
// - A page shows only updates that W replicas have synced, so no region falls behind its own pages.
// - Each reset has a cause that the simulator has seen, too.

#include <functional>
#include <vector>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/faults.h"

namespace atolldb::sim {

// Turns the feed on, and chooses its size.
void plan_feed_story(Plan& plan);

// Starts writers and readers, which the returned function owns. That function judges them after the faults
// have ended. The first verdict counts complete pages, and the others count resets and exceptions.
std::function<std::vector<Verdict>()> begin_feed_story(World& world, const Plan& plan, const Faults& faults);

}  // namespace atolldb::sim
