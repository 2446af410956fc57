#pragma once
// Scripted runs in which a region fails while another region has only a part of a move (rule 117 of
// docs/internals/replication.md). Each run throws if the other region loses a job that it has had.

#include <cstdint>

namespace atolldb::sim {

void move_loses_its_destination(uint64_t seed);
void move_loses_second_destination(uint64_t seed);
void write_follows_move(uint64_t seed);
void expiry_and_trim_are_removals(uint64_t seed);
void origin_dies_during_removal(uint64_t seed);
void swap_loses_record(uint64_t seed);
void swap_loses_update(uint64_t seed);
void move_lies_in_backlog(uint64_t seed);
void move_needs_repair(uint64_t seed);
void move_passes_repair(uint64_t seed);
void inner_move_precedes_repair(uint64_t seed);
void replica_lags_in_repair(uint64_t seed);
void region_lags_in_repair(uint64_t seed);
void removal_overtakes_value(uint64_t seed);
void overtaken_partition_is_erased(uint64_t seed);
void witness_of_repair_lags(uint64_t seed);
void move_follows_offer(uint64_t seed);
void moves_wait_in_circle(uint64_t seed);
void destination_is_uncommitted(uint64_t seed);
void origin_loses_prerequisite(uint64_t seed);

}  // namespace atolldb::sim
