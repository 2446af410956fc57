#pragma once
// Scripted runs in which large keys are renamed and copied (rule 91). failover_runs.cc lists them.

#include <cstdint>

namespace atolldb::sim {

void copy_meets_increments(uint64_t seed);
void copy_loses_power(uint64_t seed);
void copy_meets_damage(uint64_t seed);
void copies_overlap(uint64_t seed);
void huge_copy_meets_faults(uint64_t seed);

}  // namespace atolldb::sim
