#pragma once
// Scripted runs of the shares of a disk (rule 81), which commit_runs.h lists. A run throws if it fails.

#include <cstdint>

namespace atolldb::sim {

void stream_meets_slow_disks(uint64_t seed);
void sync_meets_slow_disk(uint64_t seed);
void writes_meet_long_merge(uint64_t seed);
void quorum_needs_syncing_follower(uint64_t seed);
void other_region_saturates_disks(uint64_t seed);

}  // namespace atolldb::sim
