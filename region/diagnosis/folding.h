#pragma once
// What keeps the cluster from folding the version vector entries of finished process starts.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

// Returns one sentence for each node and reason.
std::vector<std::string> find_fold_obstacles(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
