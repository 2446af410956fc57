#pragma once
// Runs for the audit trail (rule 63). Tests and the hunts for canaries share these runs.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace atolldb::sim {

inline constexpr std::array kTrailRuns{"events: flood", "events: broken link", "events: failover",
                                       "events: faults"};
// Returns what went wrong, or nothing.
std::optional<std::string> run_trail(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
