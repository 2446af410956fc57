#pragma once
// Scripted runs with wrong clocks (docs/internals/replication.md, rule 67). They measure TTLs by the real
// time. Tests and the hunts for canaries share these runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> clock_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_clocks(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
