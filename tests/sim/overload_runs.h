#pragma once
// Scripted runs in which clients ask a region for more than it can deliver (rule 77).

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

std::vector<std::string> overload_runs();
// Returns what went wrong, or nothing. The seed chooses the network's timing.
std::optional<std::string> run_overload(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
