#pragma once
// Scripted runs of stewards (rules 32 and 33 of docs/internals/replication.md). Random runs show that
// automatic changes break no guarantee. These runs show that a change happens when it should, and that it
// does not happen when it should not. Tests and the hunts for canaries share them.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> healing_runs();
// Returns what went wrong, or nothing. The seed chooses the ring and the network's timing.
std::optional<std::string> run_healing(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
