#pragma once
// Scripted runs of the paced links between regions (rules 97 to 99), which commit_runs.h lists. A run throws
// if it fails.

#include <cstdint>

namespace atolldb::sim {

void busy_regions_starve_no_partition(uint64_t seed);
void slow_link_queues_little(uint64_t seed);
void late_receipts_are_no_lag(uint64_t seed);
void missing_receipts_are_no_lag(uint64_t seed);
void parcels_for_failed_node_are_lag(uint64_t seed);
void slow_link_is_busy_both_ways(uint64_t seed);
void oldest_updates_leave_first(uint64_t seed);
void slow_receiver_bounds_its_queue(uint64_t seed);
void blocked_partition_leaves_window(uint64_t seed);
void receipt_names_only_commits(uint64_t seed);
void receipt_outlives_its_sender(uint64_t seed);
void lost_receipt_is_asked_for(uint64_t seed);
void updates_leave_on_beat(uint64_t seed);

}  // namespace atolldb::sim
