#pragma once
// Draws operations of the load `scripts`: the Lua scripts of script_key.h, scripts that only read, and the
// plain writes that some of them work on. Every script replies with one string.

#include "crdt/base/prng.h"
#include "tests/sim/plan.h"

namespace atolldb::sim {

// The load has `keys` keys of each kind at a time, and goes on to new ones as the run goes on.
void draw_script(PlannedOperation& op, const Bytes& prefix, uint32_t keys, uint32_t regions, bool reads,
                 Prng& dice);

}  // namespace atolldb::sim
