#pragma once
// Scripted runs for the folding of version vectors (rules 38 to 40 of docs/internals/replication.md). Each
// run arranges the one situation in which a condition matters. Tests and the hunts for canaries share them.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// The names of all such runs.
std::vector<std::string> fold_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_fold(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
