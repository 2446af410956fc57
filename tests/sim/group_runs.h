#pragma once
// Scripted runs for updates of several keys, and for their order between regions (rules 47 and 48). Random
// runs need hundreds or thousands of seeds to reach these situations. Tests and the hunts for canaries share
// the runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> group_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_group(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
