#pragma once
// Scripted runs of commits across groups (rule 108, "One commit across groups", in
// docs/internals/replication/commit.md). Each run stops a transaction of the real Redis port between two of
// its steps.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

std::vector<std::string> two_phase_runs();
// Returns the expectation that did not hold, or nothing.
std::optional<std::string> run_two_phases(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
