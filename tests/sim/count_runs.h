#pragma once
// Random runs for the key counts of DBSIZE (region/core/operations/count_keys.h). Tests and the hunts for
// canaries share the runs.

#include <cstdint>
#include <optional>
#include <string>

namespace atolldb::sim {

// Two regions write keys of all types with TTLs, between cuts and restarts. Each count must equal the length
// of a listing. Returns what went wrong, or nothing.
std::optional<std::string> run_key_counts(uint64_t seed);
// The count of a large database must leave out the expired keys whose removal waits for a dead region.
std::optional<std::string> run_key_counts_in_outage(uint64_t seed);

}  // namespace atolldb::sim
