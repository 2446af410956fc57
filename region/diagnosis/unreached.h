#pragma once
// What `atoll status` says of nodes that answer it and are not reached by others
// (docs/operations/monitoring.md).

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace atolldb::diagnosis {

// `nodes`: what each has answered to `status`; those that have not answered lack its fields. A line for each
// node that others say nothing of theirs has arrived at for a while.
std::vector<std::string> find_unreached(const std::vector<nlohmann::ordered_json>& nodes);
// A line for each pair of regions whose link `atoll dev cut` has cut.
std::vector<std::string> find_cuts(const std::vector<nlohmann::ordered_json>& nodes);
// A line for each region of which no node of some other region hears anything, unless the link was cut.
std::vector<std::string> find_regions_away(const std::vector<nlohmann::ordered_json>& nodes);
// A line for each region that is connected to another region, and at least ten seconds behind it.
std::vector<std::string> find_lagging(const std::vector<nlohmann::ordered_json>& nodes);
// A line for each region that reaches another region through a third one.
std::vector<std::string> find_detours(const std::vector<nlohmann::ordered_json>& nodes);
// "ap" or "ap and sa": the third regions in an entry of a node's `regions`. Empty if there is no detour.
std::string via_text(const nlohmann::ordered_json& region);

}  // namespace atolldb::diagnosis
