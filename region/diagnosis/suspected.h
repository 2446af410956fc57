#pragma once
// What `atoll status` says of nodes that other nodes take for down (docs/operations/monitoring.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

// `nodes`: what each has answered to `status`. Returns a line for each node that is suspected: by whom, how
// strongly, and for how long.
std::vector<std::string> find_suspected(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
