#pragma once
// Names the nodes that hold acknowledged writes which the other replicas lack, and the nodes that keep hints.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

std::vector<std::string> find_weak_writes(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
