#pragma once
// Scripted runs of syncs between regions (rules 94 to 96), which backlog_runs.h lists. A failed run throws.

#include <cstdint>

namespace atolldb::sim {

void sync_in_few_round_trips(uint64_t seed);
void sync_empty_partitions(uint64_t seed);
void sync_over_slow_link(uint64_t seed);
void sync_over_lossy_link(uint64_t seed);
void sync_to_stalled_disk(uint64_t seed);
void fetch_once_for_region(uint64_t seed);
void fetch_after_fetcher_dies(uint64_t seed);
void fetch_beside_stuck_fetcher(uint64_t seed);
void fetch_after_second_loss(uint64_t seed);
void sync_beyond_handover_of_sender(uint64_t seed);
void sync_beyond_handover_of_receiver(uint64_t seed);
void sync_from_deposed_sender_with_hole(uint64_t seed);

}  // namespace atolldb::sim
