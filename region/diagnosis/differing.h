#pragma once
// What `atoll status` says of nodes that run with different topology files or versions
// (docs/operations/monitoring.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

// `nodes`: what each has answered to `status`; those that have not answered lack its fields.
std::vector<std::string> find_differing(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
