#pragma once
// Scripted runs for keyspace notifications (rule 60). Tests and the hunts for canaries share these runs.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::sim {

std::vector<std::string> notification_runs();
// Returns what went wrong, or nothing.
std::optional<std::string> run_notifications(std::string_view name, uint64_t seed);

}  // namespace atolldb::sim
