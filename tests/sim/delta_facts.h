#pragma once
// Translates a delta into the updates by which the checkers judge (facts.h).

#include <vector>

#include "tests/sim/facts.h"

namespace atolldb::sim {

// Fills in what a delta of one write does.
void classify(const crdt::Delta& delta, Update& update);
// Fills in what the update has seen. Its coordinator had the dots in `had`.
void note_seen(const crdt::Delta& delta, const crdt::DotSet& had, Update& update);
// Returns an update for each write of a batch. `common` describes the delta, and is not classified.
std::vector<Update> split_batch(const crdt::Delta& delta, const Update& common,
                                const std::vector<region::Request>& writes);

}  // namespace atolldb::sim
