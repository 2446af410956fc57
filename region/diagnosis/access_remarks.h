#pragma once
// What `atoll status` says below its table of who is admitted (docs/users.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

// `nodes`: what each has answered to `status`; those that have not answered are left out.
std::vector<std::string> find_access_remarks(const std::vector<nlohmann::ordered_json>& nodes);
// Returns one line if no node has a users file.
std::vector<std::string> find_missing_users(const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
