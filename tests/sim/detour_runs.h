#pragma once
// Scripted runs in which the link between two regions fails and a third region reaches both (rule 26 of
// docs/internals/replication.md). Random runs show that detours break no guarantee. These runs show that
// detours carry the traffic, and how soon. Tests and the hunts for canaries share them.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> detour_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_detour(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
