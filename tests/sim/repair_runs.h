#pragma once
// Scripted runs of long syncs under writes and restarts (rules 113 to 116), which backlog_runs.h lists. A
// failed run throws.

#include <cstdint>
#include <functional>
#include <map>
#include <string>

namespace atolldb::sim {

std::map<std::string, void (*)(uint64_t), std::less<>> repair_scripts();

}  // namespace atolldb::sim
