#pragma once
// Scripted runs in which deletes have to win, and their fences have to go again (rule 107 of
// docs/internals/replication/caches.md). Tests and the hunts for canaries share these runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> fence_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_fences(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
