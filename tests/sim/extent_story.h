#pragma once
// Clients of strings in extents, which run beside a plan's clients and under its faults (rule 84 of
// docs/internals/replication.md). The judge sees only replies.
//
//   bits   All regions set bits, clear some of them again, and extend the TTL.
//   saved  Several regions restore the same string in two steps, and then set bits in it.
//   log    All regions append words, which must end up in the string or in its conflicts.
//   brief  All regions set bits, give the key short TTLs, and delete it.

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/plan.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

// Starts the clients, which the returned function owns. That function judges them after the faults have
// ended.
std::function<Verdict()> begin_extent_story(World& world, const Plan& plan);

// Lets padding overtake an APPEND on whole nodes. Throws unless dumps and the feed wait until the appended
// bytes have arrived, or are known to be lost with all their disks.
void check_readers_of_padding(bool loses_bytes);

// Lets a string with a conflict survive a delete on whole nodes. Throws unless both regions list a new loss
// that lies next to the earlier loss.
void check_losses_of_survivor();

}  // namespace atolldb::sim
