#pragma once
// Scripted runs in which a backlog between regions travels as its result (rule 42 of
// docs/internals/replication.md), and in which a large partition is synced (rule 51) or dumped under writes.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

std::vector<std::string> backlog_runs();
// Returns the expectation that did not hold, or nothing.
std::optional<std::string> run_backlog(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
