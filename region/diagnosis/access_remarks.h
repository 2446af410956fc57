#pragma once
// What `atoll status` says below its table of who is admitted (docs/operations/users.md).

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <vector>

namespace atolldb::diagnosis {

// `nodes`: what each has answered to `status`; those that have not answered are left out.
std::vector<std::string> find_access_remarks(const std::vector<nlohmann::ordered_json>& nodes);
// Names the nodes that refuse clients because they are less protected than their cluster, and the way out.
std::vector<std::string> find_refusing_nodes(const std::vector<nlohmann::ordered_json>& nodes);
// Whether this field of a node's report is a list that has the name.
bool lists(const nlohmann::ordered_json& node, const char* field, std::string_view name);
// Whether the node serves clients without the protection, although no operator has asked for that.
bool serves_without(const nlohmann::ordered_json& node, std::string_view protection);
// Returns one line if no node has a users file.
std::vector<std::string> find_missing_users(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
