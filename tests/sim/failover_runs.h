#pragma once
// Scripted runs of rule 31 of docs/internals/replication.md: how soon a failed node is replaced, what must
// not cause a failover, and large updates that are merged in steps. Tests and the hunts for canaries share
// them.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> failover_runs();
// Returns what went wrong, or nothing. The seed chooses the timing.
std::optional<std::string> run_failover(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
