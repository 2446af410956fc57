#pragma once
// Scripted runs of sessions whose region fails (rule 110), which commit_runs.h lists. A run throws if it
// fails.

#include <cstdint>

namespace atolldb::sim {

void sessions_read_old_values(uint64_t seed);
void sessions_read_after_election(uint64_t seed);
void sessions_read_after_sync(uint64_t seed);
void sessions_outlast_restart(uint64_t seed);
void sessions_outlast_failover(uint64_t seed);
void sessions_notice_lost_disks(uint64_t seed);
void sessions_notice_second_loss(uint64_t seed);
void gap_outlasts_restart(uint64_t seed);
void sessions_notice_missing_source(uint64_t seed);
void early_request_keeps_token(uint64_t seed);
void sessions_await_last_recovery(uint64_t seed);
void gap_takes_a_detour(uint64_t seed);
void shortened_gap_outlasts_restart(uint64_t seed);
void watermark_needs_its_data(uint64_t seed);
void busy_followers_get_watermarks(uint64_t seed);
void tokens_hurry_rounds(uint64_t seed);
void round_of_deposed_coordinator(uint64_t seed);
void round_outlasts_power_loss(uint64_t seed);

}  // namespace atolldb::sim
