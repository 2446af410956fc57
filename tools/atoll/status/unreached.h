#pragma once
// What `atoll status` says of nodes that answer it and are not reached by others (docs/monitoring.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::tools {

// `nodes`: what each has answered to `status`; those that have not answered lack its fields. A line for each
// node that others say nothing of theirs has arrived at for a while.
std::vector<std::string> find_unreached(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::tools
