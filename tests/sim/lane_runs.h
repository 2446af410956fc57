#pragma once
// Scripted runs of the lanes of a link (rule 80), which commit_runs.h lists. A run throws if it fails.

#include <cstdint>

namespace atolldb::sim {

void small_messages_pass_large_reply(uint64_t seed);
void reply_follows_its_update(uint64_t seed);
void sync_shares_slow_link(uint64_t seed);
void lanes_keep_their_promises(uint64_t seed);
void acknowledgements_pass_other_stream(uint64_t seed);

}  // namespace atolldb::sim
