#pragma once
// Scripted runs in which nodes forward their transactions to the coordinator of a busy key (rule 119 of
// docs/internals/replication.md). Each run throws unless every transaction takes effect once, with its reply.

#include <cstdint>

namespace atolldb::sim {

void nodes_share_commits(uint64_t seed);
void forwarded_reply_is_lost(uint64_t seed);
void forwarded_commit_comes_late(uint64_t seed);

}  // namespace atolldb::sim
