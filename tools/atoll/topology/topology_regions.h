#pragma once
// What `atoll topology` and `atoll status` check and say when regions come and go
// (docs/operations/regions.md).

#include <string>
#include <vector>

#include "region/request/region_progress.h"
#include "tools/atoll/topology/topology_answers.h"

namespace atolldb::tools {

// What the names after --dead stand for.
struct Dead {
  std::vector<NodeNumber> nodes;  // of regions that stay
  std::vector<RegionId> regions;  // they are given up
};

// `file` is the topology that is to be applied. A region that it lacks is dead if `names` has its name or the
// names of all its nodes. Errc::refused: something that is called dead answers.
Result<Dead> find_dead(const topology::Revision& now, const topology::Topology& file,
                       const std::vector<std::string>& names);

// Lists what has to be put right before the regions can change as `next` says.
std::vector<std::string> find_region_needs(const topology::Revision& now, const topology::Revision& next,
                                           const Statuses& statuses);

region::RegionReports ask_reports(const topology::Revision& now);

// Says which step a region is at, in a sentence without a period.
std::string describe_step(const topology::Revision& now, RegionId region);
// Says which writes of a region that is given up have survived. `safe_ms` is 0 if that is unknown.
std::string describe_loss(const std::string& region, uint64_t safe_ms);

}  // namespace atolldb::tools
