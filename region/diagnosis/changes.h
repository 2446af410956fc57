#pragma once
// Describes a topology change that is in progress.

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "topology/revision.h"

namespace atolldb::diagnosis {

// Says which step a region is at, in a sentence without a period. Requires: the region is not gone.
std::string describe_progress(const topology::Revision& now, RegionId region);
// A line for each region that is being added or removed.
std::vector<std::string> find_region_changes(const topology::Revision& now);
// A line for each region that was given up and runs as a separate cluster.
std::vector<std::string> find_regions_apart(const std::vector<nlohmann::ordered_json>& nodes);
// The `changes` of diagnose(), as far as a node knows them without asking other nodes.
std::vector<std::string> find_changes(const topology::Revision& now,
                                      const std::vector<nlohmann::ordered_json>& nodes);

}  // namespace atolldb::diagnosis
