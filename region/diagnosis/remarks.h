#pragma once
// What `atoll status` says below its table of disks that fill, clocks that are off, and
// nodes to upgrade (docs/operations/monitoring.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

// `nodes`: what each has answered to `status`; those that have not answered, or are older, lack its fields.
std::vector<std::string> find_remarks(const std::vector<nlohmann::ordered_json>& nodes);

// Replicas that differ although no update is on its way between them. Each line makes `atoll status` fail.
std::vector<std::string> find_lasting_differences(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
