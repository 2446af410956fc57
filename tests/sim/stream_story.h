#pragma once
// Redis clients of streams, which run beside a plan's clients and under its faults (rule 52 of
// docs/internals/replication.md). Regions may come and go on the way. The judge sees only replies.
//
//   jobs    All regions add entries. One group reads in all regions, one moves from the lost region to
//           another one, and one is rewound. Consumers drop some deliveries, which XAUTOCLAIM takes over.
//   log     One region adds entries, and each region follows them with XREAD.
//   reused  One region adds and trims entries, deletes the key or lets it expire, and uses the ids again.
//           A group reads in another region.
//
// All regions also write a HyperLogLog, a high score, and hash fields with TTLs (rules 53 to 55).

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/faults.h"

namespace atolldb::sim {

// Adds the faults that cut one region off from another one, and then give it up.
// Requires: the cluster has three regions.
void plan_stream_story(Plan& plan);

// Starts the clients, which the returned function owns. That function judges them after the faults and
// the joins have ended. Requires: `plan.streams` has a value.
std::function<Verdict()> begin_stream_story(World& world, const Plan& plan, const Faults& faults);

}  // namespace atolldb::sim
