#pragma once
// Summarizes what the nodes know about the cluster's backups.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

// Returns the latest report on each folder, as the nodes list them under `backups.folders`.
nlohmann::ordered_json survey_backups(const std::vector<nlohmann::ordered_json>& nodes);
// Returns one line for each of those folders whose backup is dead or behind, followed by its details.
std::vector<std::string> find_late_backups(const nlohmann::ordered_json& folders);
// Does the same for each folder whose latest backup is no snapshot.
std::vector<std::string> find_torn_backups(const nlohmann::ordered_json& folders);

}  // namespace atolldb::diagnosis
