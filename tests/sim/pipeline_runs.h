#pragma once
// Scripted runs for the order of a Redis connection's commands (rule 50). Tests and the hunts for canaries
// share the runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> pipeline_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_pipeline(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
