#pragma once
// Scripted runs for the way of an update into another region. commit_runs.cc lists them.

#include <cstdint>

namespace atolldb::sim {

// The receiving coordinator merges a SET on the fast path, and sends it in the node streams (rules 11, 72).
void arrival_takes_fast_path(uint64_t seed);
// Two regions write one key concurrently: both as a string, or as two kinds of collection.
void arrival_meets_sibling(uint64_t seed);
void arrival_meets_other_type(uint64_t seed);

}  // namespace atolldb::sim
