#pragma once
// Runs for reads of several keys that share one request (rule 66). Tests and the hunts for canaries share the
// runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

// Returns the names of all such runs.
std::vector<std::string> shared_read_runs();
// Returns what went wrong, or nothing.
std::optional<std::string> run_shared_reads(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
