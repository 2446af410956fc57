#pragma once
// The load `lists`: queues that get RPUSH, LPOP and LRANGE, and lists that all regions replace, push to and
// read. Its keys are among those of scripts (script_key.h), so that the checkers of plain operations leave
// them alone.

#include "crdt/base/prng.h"
#include "tests/sim/plan.h"

namespace atolldb::sim {

inline bool is_queue(const Bytes& key) { return key.starts_with("eq"); }
// Otherwise one region alone uses the queue.
inline bool is_shared_queue(const Bytes& key) { return key.ends_with(":shared"); }
// A script replaces such a list by its arguments, and replies with the old items, each between two spaces.
inline bool is_replaced_list(const Bytes& key) { return key.ends_with(":replaced"); }

// Each item is pushed once. Its name begins with the id of its operation.
void draw_list(PlannedOperation& op, const Bytes& prefix, uint32_t keys, bool reads, bool pops, Prng& dice);

}  // namespace atolldb::sim
