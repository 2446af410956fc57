#pragma once
// Scripted runs for lost writes, dead nodes and rollbacks (rules 100 to 103 of
// docs/internals/replication.md). Tests and the hunts for canaries share them.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

std::vector<std::string> disaster_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_disaster(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
