#pragma once
// Scripted runs in which a reader of the change feed takes cuts under a steady load of transactions (rule 118
// of docs/internals/replication.md). Each run throws if a cut shows a part of a transaction, or if cuts are
// rare.

#include <cstdint>

namespace atolldb::sim {

void cuts_meet_transfers(uint64_t seed);
void cut_comes_late(uint64_t seed);
void cuts_meet_arriving_moves(uint64_t seed);
// These runs also throw if a barrier shows a write without an earlier write, or if holds starve the writes.
void barriers_meet_writes(uint64_t seed);
void barrier_comes_late(uint64_t seed);
void barriers_meet_far_clocks(uint64_t seed);
void two_readers_make_barriers(uint64_t seed);
void barriers_meet_arriving_moves(uint64_t seed);
void distant_reader_makes_barriers(uint64_t seed);
void barrier_holds_one_database(uint64_t seed);
void reader_abuses_holds(uint64_t seed);

}  // namespace atolldb::sim
