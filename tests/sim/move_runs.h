#pragma once
// Scripted runs for the coordinator's part in SMOVE and in other commands on several keys (rule 24). Tests
// and the hunts for canaries share the runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> move_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_move(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
