#pragma once
// Scripted runs for the conditions under which a ring changes, and a region comes or goes (rules 21, 27 and
// 28 of docs/internals/replication.md). Random runs need hundreds or thousands of seeds to reach these
// situations. Tests and the hunts for canaries share the runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> ring_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_ring(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
