#pragma once
// Runs for the backup that a cluster takes by itself (rule 120). Tests and the hunts for canaries share them.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace atolldb::sim {

inline constexpr std::array kBackupSettingRuns{
    "backup setting: failover", "backup setting: cut region",    "backup setting: failing store",
    "backup setting: faults",   "backup setting: faulty writer", "backup setting: cut standby"};
// Returns what went wrong, or nothing.
std::optional<std::string> run_backup_setting(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
