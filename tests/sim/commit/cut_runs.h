#pragma once
// Scripted runs in which a reader of the change feed takes cuts under a steady load of transactions (rule 118
// of docs/internals/replication.md). Each run throws if a cut shows a part of a transaction, or if cuts are
// rare.

#include <cstdint>

namespace atolldb::sim {

void cuts_meet_transfers(uint64_t seed);
void cut_comes_late(uint64_t seed);
void cuts_meet_arriving_moves(uint64_t seed);

}  // namespace atolldb::sim
