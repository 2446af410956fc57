#pragma once
// Scripted runs for writes that wait for other regions (rule 57, G16). Tests and the hunts for canaries
// share the runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> wait_runs();
// Returns what went wrong, or nothing. The seed chooses the faults and the timing.
std::optional<std::string> run_wait(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
