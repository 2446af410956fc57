#pragma once
// Random histories of one stream and one consumer group on the replicas of three regions, as in
// tests/model/stream_model.py. Updates arrive in any order, and one region is lost at the end.

#include <cstdint>
#include <string>

namespace atolldb::crdt {

// The seeds from 1 up to this number run the fixed histories of stream_stories.cc.
inline constexpr uint64_t kStreamStories = 34;

// These return what has gone wrong, or an empty string.
std::string run_stream_history(uint64_t seed);
std::string run_stream_story(uint64_t index);

}  // namespace atolldb::crdt
