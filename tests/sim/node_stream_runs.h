#pragma once
// Scripted runs of the node streams (rule 72), which commit_runs.h lists. A run throws if it fails.

#include <cstdint>

namespace atolldb::sim {

void stream_has_gaps(uint64_t seed);
void stream_loses_acknowledgements(uint64_t seed);
void stream_awaits_own_log(uint64_t seed);
void stream_loses_one_copy(uint64_t seed);
void buffered_write_holds_key(uint64_t seed);

}  // namespace atolldb::sim
