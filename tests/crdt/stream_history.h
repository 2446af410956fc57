#pragma once
// Random histories of one stream and one consumer group on the replicas of three regions, as in
// tests/model/stream_model.py. Updates arrive in any order, and one region is lost at the end.

#include <cstdint>
#include <string>

namespace atolldb::crdt {

// Returns what has gone wrong, or an empty string.
std::string run_stream_history(uint64_t seed);

}  // namespace atolldb::crdt
