#pragma once
// Clients of strings in extents, which run beside a plan's clients and under its faults (rule 84 of
// docs/internals/replication.md). The judge sees only replies.
//
//   bits     All regions set bits, clear some of them again, and extend the TTL.
//   saved    Several regions restore the same string in two steps, and then set bits in it.
//   brief    All regions set bits, give the key short TTLs, and delete it.
//   counted  All regions set bits, and take the bitmap with GETDEL. Each bit is either taken or left.
//   lines    All regions append runs of words, which must end up in the string or in its conflicts.
//   drained  The same, but GETDEL also takes words, which must not return.
//   records  All regions write ranges, some in scripts. Each write is visible whole, or is listed.
//
// In the end the judge deletes these keys, which must leave no extents.

#include <functional>

#include "tests/sim/checkers/checker.h"
#include "tests/sim/faults.h"
#include "tests/sim/plan.h"
#include "tests/sim/world.h"

namespace atolldb::sim {

// Starts the clients, which the returned function owns. That function judges them after the faults have
// ended.
std::function<Verdict()> begin_extent_story(World& world, const Plan& plan, const Faults& faults);

// Lets an APPEND overtake another one on whole nodes. Throws unless the string can be read and changed
// meanwhile, and also after the first APPEND is lost with all its disks.
void check_overtaken_append(bool loses_bytes);

// Throws unless whole nodes list losses before and after they fold the changes, and free a replaced string
// while another region is away.
void check_cleanup_of_extents();

}  // namespace atolldb::sim
