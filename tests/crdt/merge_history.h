#pragma once
// Histories of concurrent scores and TTLs on the replicas of three regions. The first seeds run fixed
// histories, and the others run random histories in which updates arrive in any order.

#include <cstdint>
#include <string>

namespace atolldb::crdt {

// Returns what has gone wrong, or an empty string. Seeds begin at 1.
std::string run_merge_history(uint64_t seed);

}  // namespace atolldb::crdt
