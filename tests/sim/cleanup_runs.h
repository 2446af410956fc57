#pragma once
// Scripted runs in which cleanup has to keep pace with writes, or to free full disks (rules 104 to 106 of
// docs/internals/replication/caches.md). Tests and the hunts for canaries share these runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> cleanup_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_cleanup(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
