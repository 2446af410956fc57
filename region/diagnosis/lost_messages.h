#pragma once
// Names the nodes that have lately dropped or missed published messages.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

std::vector<std::string> find_lost_messages(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
