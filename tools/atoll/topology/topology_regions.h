#pragma once
// Provides the checks and messages of `atoll topology` and `atoll status` for adding and removing regions
// (docs/operations/regions.md).

#include <string>
#include <vector>

#include "region/request/region_progress.h"
#include "tools/atoll/connect/known_cluster.h"

namespace atolldb::tools {

// Holds the nodes and regions that --dead names.
struct Dead {
  std::vector<NodeNumber> nodes;  // dead nodes of the regions that stay
  std::vector<RegionId> regions;  // dead regions, which are given up
};

// `file` is the topology to apply. A region that the file lacks is dead if `names` has the region's name or
// the names of all its nodes. Fails with Errc::refused if a supposedly dead node answers.
Result<Dead> find_dead(const KnownCluster& known, const topology::Revision& now,
                       const topology::Topology& file, const std::vector<std::string>& names);

// Lists what has to be put right before the regions or the change feed can change as `next` says.
std::vector<std::string> find_region_needs(const topology::Revision& now, const topology::Revision& next,
                                           const Statuses& statuses);

// Returns the recovering nodes that will serve under `next` only after an operator has accepted a loss.
// Giving up the other regions accepts that loss, because the change cannot end until those nodes serve (rule
// 103).
std::vector<std::string> find_held_by_loss(const topology::Revision& next, const Statuses& statuses);

region::RegionReports ask_reports(const KnownCluster& known, const topology::Revision& now);

// Says which step a region is at, in a sentence without a period.
std::string describe_step(const topology::Revision& now, RegionId region);
// Lists the regions that were given up, each with the time until which its writes are safe.
nlohmann::ordered_json given_up_json(const topology::Revision& now);
// Says which writes of a region that is given up have survived. `safe_ms` is 0 if that is unknown.
std::string describe_loss(const std::string& region, uint64_t safe_ms);
// Returns whether a node keeps data that the region's unfinished repair has removed (rule 117).
bool keeps_moved_data(const Statuses& statuses, const std::string& region);
std::string describe_unfinished_repair(const std::string& region);

}  // namespace atolldb::tools
