#pragma once
// Scripted runs for the way of an update into another region. commit_runs.cc lists them.

#include <cstdint>

namespace atolldb::sim {

// The receiving coordinator merges a SET on the fast path, and sends it in the node streams (rules 11, 72).
void arrival_takes_fast_path(uint64_t seed);
// Two regions write one key concurrently: both as a string, or as two kinds of collection.
void arrival_meets_sibling(uint64_t seed);
void arrival_meets_other_type(uint64_t seed);
// Local writes do not wait while followers merge another region's many large updates of one key (rule 97).
void large_arrivals_let_writes_pass(uint64_t seed);
// Corresponding nodes coordinate, and do so again when a failed node has returned (rule 93).
void coordinators_match(uint64_t seed);
// One node hears late that the cluster has agreed on a format, and no partition goes back and forth.
void matching_awaits_agreement(uint64_t seed);

}  // namespace atolldb::sim
