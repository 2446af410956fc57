#pragma once
// Runs for the users that a cluster keeps (rule 61). Tests and the hunts for canaries share these runs.

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace atolldb::sim {

inline constexpr std::array kUserRuns{"users: histories", "users: cut region", "users: relayed",
                                      "users: disks", "users: faults"};
// Returns what went wrong, or nothing.
std::optional<std::string> run_users(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
