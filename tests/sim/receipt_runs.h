#pragma once
// Runs in which guarded writes lose their replies (rule 46 of docs/internals/replication.md). They are a part
// of failover_runs(), and throw std::runtime_error if an expectation does not hold.

#include <cstdint>

namespace atolldb::sim {

// Pipelines run on one node while random faults strike one node at a time. No request may end as unknown, and
// each reply must be the one that a single server would give.
void pipelines_survive_failovers(uint64_t seed);
void missed_write_returns(uint64_t seed);
void missed_set_returns(uint64_t seed);
void pending_sets_cross(uint64_t seed);
void pending_items_cross(uint64_t seed);
void moves_survive_failover(uint64_t seed);
void write_arrives_after_inquiry(uint64_t seed);
void receipts_move_and_expire(uint64_t seed);
void reply_is_lost_silently(uint64_t seed);
void lost_write_is_overtaken(uint64_t seed);
void outcome_arrives_in_takeover(uint64_t seed);

}  // namespace atolldb::sim
