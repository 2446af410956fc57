#pragma once
// Scripted runs for the scheduling of scripts and transactions on several keys (rule 49). Tests and the hunts
// for canaries share the runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// Returns the names of all such runs.
std::vector<std::string> schedule_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_schedule(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
